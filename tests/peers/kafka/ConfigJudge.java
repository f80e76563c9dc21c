import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.util.Properties;
import kafka.server.KafkaConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * Asks Kafka's own classes whether a broker accepts a configuration. Each line of the input is a
 * server.properties with | for its line ends. Each line of the output is "accepted", or the reason.
 */
public class ConfigJudge {
    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

        for (String line; (line = input.readLine()) != null; ) {
            var properties = new Properties();
            properties.load(new StringReader(line.replace('|', '\n')));
            System.out.println(verdict(properties));
        }
    }

    static String verdict(Properties properties) {
        try {
            // The log manager checks the defaults of topics a second time, when the broker starts.
            var defaults = KafkaConfig.fromProps(properties, false).extractLogConfigMap();
            LogConfig.validateBrokerLogConfigValues(defaults, false);
            new LogConfig(defaults);
            return "accepted";
        } catch (RuntimeException refusal) {
            return refusal.toString().replace('\n', ' ');
        }
    }
}
