import java.util.Arrays;

/**
 * Formats a data directory and then runs the broker, in one JVM, because both load the same classes:
 * {@code FormatAndServe PROPERTIES ARGUMENTS_OF_KAFKA_STORAGE...}.
 */
public class FormatAndServe {
  public static void main(String[] args) {
    int code = kafka.tools.StorageTool.execute(Arrays.copyOfRange(args, 1, args.length), System.out);
    if (code != 0) {
      System.exit(code);
    }
    kafka.Kafka.main(new String[] {args[0]});
  }
}
