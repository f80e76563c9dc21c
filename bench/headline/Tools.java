import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.Locale;
import java.util.Scanner;
import java.util.regex.Pattern;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Kafka's own performance tools in one JVM, so that their code stays compiled. Each input line is "produce" or
 * "consume" and the tool's arguments. It gets one line of key=value, or "error" and the reason.
 * A rate is in records per second. The consumer's rate leaves out the time to join its group.
 */
public class Tools {
    private static final Pattern PRODUCED = Pattern.compile("(\\d+) records sent, ([\\d.]+) records/sec.* (\\d+) ms 99th.*");
    private static final Pattern CONSUMED = Pattern.compile("(?:[^,]+, ){4}(\\d+), (?:[^,]+, ){4}([\\d.]+)");

    /** A tool's last line is its summary. */
    private static String figures(ByteArrayOutputStream output, Pattern summary, String format) {
        var found = summary.matcher(output.toString().lines().reduce("", (earlier, later) -> later));
        if (!found.matches()) {
            throw new IllegalStateException("no summary in: " + output);
        }
        return found.replaceFirst(format);
    }

    private static String execute(String[] words) throws Exception {
        String[] arguments = Arrays.copyOfRange(words, 1, words.length);
        var output = new ByteArrayOutputStream();
        System.setOut(new PrintStream(output, true));

        switch (words[0]) {
            case "produce":
                ProducerPerformance.main(arguments);
                return figures(output, PRODUCED, "records=$1 rate=$2 p99=$3");
            case "consume":
                ConsumerPerformance.main(arguments);
                return figures(output, CONSUMED, "records=$1 rate=$2");
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    public static void main(String[] arguments) {
        Locale.setDefault(Locale.ROOT); // for decimal points
        PrintStream answers = System.out;

        for (var input = new Scanner(System.in); input.hasNextLine();) {
            try {
                answers.println(execute(input.nextLine().split(" ")));
            } catch (Exception error) {
                answers.println("error " + error.toString().replace('\n', ' '));
            }
        }
    }
}
