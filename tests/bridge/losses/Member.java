import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The Java member of members.py. Arguments: BOOTSTRAP TOPIC GROUP. Output: "record PARTITION OFFSET VALUE" for
 * each record, and "position PARTITION OFFSET" for each partition after each poll.
 */
public class Member {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", arguments[2]);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(arguments[1]));

        while (true) {
            for (var record : consumer.poll(Duration.ofMillis(100)))
                System.out.println("record " + record.partition() + " " + record.offset() + " " + record.value());

            for (var partition : consumer.assignment())
                System.out.println("position " + partition.partition() + " " + consumer.position(partition));
        }
    }
}
