import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads lines with a reader's and a writer's schema, and prints Apache Avro's verdict and its text of the reader's schema. */
public class Verdicts {
  public static void main(String[] args) throws Exception {
    var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    var out = new PrintStream(System.out, false, StandardCharsets.UTF_8);
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] pair = line.split("\t");
      Schema reader = new Schema.Parser().parse(pair[0]);
      Schema writer = new Schema.Parser().parse(pair[1]);
      out.println(SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType() + "\t" + reader);
    }
    out.flush();
  }
}
