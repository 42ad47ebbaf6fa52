import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's tools one after another in one JVM. Each input line has the class, the standard input and the arguments, in
 * hexadecimal. Each output line has the exit code, and the standard output and error in hexadecimal.
 */
public final class RunTools {
    private static final HexFormat HEX = HexFormat.of();
    private static final ByteArrayOutputStream OUT = new ByteArrayOutputStream();
    private static final ByteArrayOutputStream ERR = new ByteArrayOutputStream();
    private static String result;

    public static void main(String[] unused) throws Exception {
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        PrintStream results = System.out;
        System.setOut(new PrintStream(OUT, true, UTF_8));
        System.setErr(new PrintStream(ERR, true, UTF_8));
        for (String line; (line = commands.readLine()) != null; ) {
            run(Arrays.stream(line.split(",", -1)).map(word -> new String(HEX.parseHex(word), UTF_8)).toArray(String[]::new));
            results.println(result);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void run(String[] words) throws ReflectiveOperationException {
        OUT.reset();
        ERR.reset();
        result = null;
        System.setIn(new ByteArrayInputStream(words[1].getBytes(UTF_8)));
        List<Runnable> hooks = new ArrayList<>();
        Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
        Exit.setExitProcedure((code, message) -> {
            finish(code);
            throw new Error("exit");
        });
        try {
            Class.forName(words[0]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(words, 2, words.length));
            finish(0);
        } catch (InvocationTargetException e) {
            e.getCause().printStackTrace();
            finish(1);
        }
        if (words[0].endsWith("Producer")) { // Its hook sends the last records.
            hooks.forEach(Runnable::run);
        }
    }

    /** Keeps the first result, because a process would have ended there. */
    private static void finish(int code) {
        if (result == null) {
            result = code + "," + HEX.formatHex(OUT.toByteArray()) + "," + HEX.formatHex(ERR.toByteArray());
        }
    }
}
