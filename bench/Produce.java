import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Produce BOOTSTRAP: Kafka's Java producer with its default settings. For each input line "TOPIC COUNT SIZE" it
 * sends records without keys, and prints the seconds. One JVM serves all runs, so its code stays compiled.
 */
public class Produce {
    private static final Callback CHECK = (place, error) -> {
        if (error != null) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    };

    private static double seconds(String bootstrap, String topic, int count, int size) throws Exception {
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", bootstrap), bytes, bytes)) {
            var record = new ProducerRecord<byte[], byte[]>(topic, new byte[size]);
            producer.send(record).get();

            long start = System.nanoTime();
            for (int sent = 0; sent < count; sent++) {
                producer.send(record, CHECK);
            }
            producer.flush();
            return (System.nanoTime() - start) / 1e9;
        }
    }

    public static void main(String[] arguments) throws Exception {
        var input = new Scanner(System.in);
        while (input.hasNext()) {
            System.out.println(seconds(arguments[0], input.next(), input.nextInt(), input.nextInt()));
        }
    }
}
