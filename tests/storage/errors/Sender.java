import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sender NAME=VALUE...: a producer with these settings. Each line "TOPIC PARTITION KEY SIZE" of the input is a
 * record whose value is SIZE zeros. Its report is a line "KEY delivered" or "KEY ERROR".
 */
public class Sender {
    public static void main(String[] arguments) throws IOException {
        Map<String, Object> settings = new HashMap<>();
        for (String argument : arguments) settings.put(argument.split("=")[0], argument.split("=")[1]);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new ByteArraySerializer());

        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            byte[] value = new byte[Integer.parseInt(words[3])];
            var record = new ProducerRecord<>(words[0], Integer.parseInt(words[1]), words[2], value);
            producer.send(record, (stored, error) ->
                    System.out.println(words[2] + " " + (error == null ? "delivered" : error)));
        }
        System.exit(0);
    }
}
