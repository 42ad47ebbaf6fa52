import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import org.apache.kafka.common.utils.Exit;

/**
 * Runs Apache Kafka's command line tools in one JVM, because starting a JVM is most of their cost. Each input
 * line is a class and its arguments, separated by tabs. The answer is a line "# ended CODE OUTPUT", with the output in base64.
 */
public class Tools {
  static ByteArrayOutputStream printed;

  /** The exit code that a tool requested (null until then), and its output up to that point. */
  static Integer code;
  static String result;

  public static void main(String[] args) throws Exception {
    System.setProperty("log4j2.level", "ERROR"); // Warnings would mix with what the tools print.
    Exit.setExitProcedure((c, message) -> end(c));
    Exit.setHaltProcedure((c, message) -> end(c));
    var in = new BufferedReader(new InputStreamReader(System.in));
    PrintStream out = System.out;
    for (String line; (line = in.readLine()) != null; ) {
      String[] words = line.split("\t", -1);
      printed = new ByteArrayOutputStream();
      code = null;
      var to = new PrintStream(printed, true);
      System.setOut(to);
      System.setErr(to);
      // Scala prints to where standard output was when it began.
      int ended = scala.Console.withOut(to, () -> run(words[0], Arrays.copyOfRange(words, 1, words.length)));
      if (code == null) {
        result = printed.toString();
      }
      out.println("\n# ended " + ended + " " + Base64.getEncoder().encodeToString(result.getBytes(StandardCharsets.UTF_8)));
      out.flush();
    }
    System.exit(0);
  }

  /** Some tools catch the exception that replaces their exit, report it and exit again. The first exit applies. */
  static void end(int c) {
    if (code == null) {
      code = c;
      result = printed.toString();
    }
    throw new IllegalStateException("the tool has ended");
  }

  static int run(String type, String[] args) {
    try {
      Class.forName(type).getMethod("main", String[].class).invoke(null, (Object) args);
    } catch (InvocationTargetException e) {
      if (code == null) {
        e.getCause().printStackTrace();
        return 1;
      }
    } catch (ReflectiveOperationException e) {
      e.printStackTrace();
      return 2;
    }
    return code == null ? 0 : code;
  }
}
