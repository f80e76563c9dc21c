import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Catches the error at a deleted offset of partition 0, and then reads from the beginning to the end.
 * Arguments: BOOTSTRAP TOPIC OFFSET. Output: "end OFFSET records COUNT".
 */
public class Overtaken {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "auto.offset.reset", "none");
        var partition = new TopicPartition(arguments[1], 0);
        var partitions = List.of(partition);

        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(partitions);
            consumer.seek(partition, Long.parseLong(arguments[2]));

            long end = Long.MAX_VALUE;
            int count = 0;
            while (consumer.position(partition) < end) {
                try {
                    count += consumer.poll(Duration.ofMillis(100)).count();
                } catch (OffsetOutOfRangeException expected) {
                    end = consumer.endOffsets(partitions).get(partition);
                    consumer.seekToBeginning(partitions);
                }
            }
            System.out.println("end " + end + " records " + count);
        }
    }
}
