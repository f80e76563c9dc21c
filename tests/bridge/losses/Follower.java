import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The Java consumer of consumers.py. Arguments: BOOTSTRAP TOPIC RESET. Output: "value VALUE" for each record,
 * and "fetches COUNT" and "position OFFSET" after each poll.
 */
public class Follower {
    public static void main(String[] arguments) {
        var partition = new TopicPartition(arguments[1], 0);
        Map<String, Object> settings =
            Map.of("bootstrap.servers", arguments[0], "auto.offset.reset", arguments[2], "fetch.max.wait.ms", 50);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(List.of(partition));
        consumer.seek(partition, 0);

        while (true) {
            for (var record : consumer.poll(Duration.ofMillis(100)))
                System.out.println("value " + record.value());

            consumer.metrics().forEach((name, metric) -> {
                if (name.name().equals("fetch-total"))
                    System.out.println("fetches " + ((Number) metric.metricValue()).longValue());
            });
            try {
                System.out.println("position " + consumer.position(partition, Duration.ZERO));
            } catch (TimeoutException duringReset) {
                System.out.println("position -1");
            }
        }
    }
}
