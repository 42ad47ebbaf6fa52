import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** Programs that must not notice whether they run on Kafka or on its mirror. */
public final class Mirror {
  private Mirror() {}

  public static void main(String[] args) throws Exception {
    if (args[0].equals("count")) {
      count(args[1], args[2]);
      return;
    }
    for (String topic : Arrays.copyOfRange(args, 3, args.length)) {
      for (String isolation : List.of("read_uncommitted", "read_committed")) {
        List<String> source = read(args[1], topic, isolation);
        List<String> mirror = read(args[2], topic, isolation);
        if (source.isEmpty() || !source.equals(mirror)) {
          throw new AssertionError(topic + ", " + isolation + ":\n" + source + "\n" + mirror);
        }
      }
    }
  }

  /** Returns everything that a consumer sees of partition 0. */
  private static List<String> read(String address, String topic, String isolation) {
    Map<String, Object> settings =
        Map.of("bootstrap.servers", address, "isolation.level", isolation, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 20);
    List<String> records = new ArrayList<>();
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      var partition = new TopicPartition(topic, 0);
      consumer.assign(List.of(partition));
      long end = consumer.endOffsets(List.of(partition)).get(partition);
      while (consumer.position(partition) < end) {
        for (var r : consumer.poll(Duration.ofMillis(100))) {
          String value = r.value() == null ? null : Integer.toString(r.value().hashCode());
          records.add(Arrays.asList(r.offset(), r.timestamp(), r.key(), value, r.headers()).toString());
        }
      }
    }
    return records;
  }

  /** Counts the values of the topic "words" exactly once, until its standard input ends. */
  private static void count(String address, String stateDir) throws Exception {
    var settings = new Properties();
    settings.putAll(Map.of("bootstrap.servers", address, "application.id", "counter", "state.dir", stateDir,
        "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", 0, "transaction.timeout.ms", 60000,
        // Streams does not leave its group when it closes, and a promotion waits until the session has ended.
        "session.timeout.ms", 6000, "heartbeat.interval.ms", 1000,
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
    var builder = new StreamsBuilder();
    builder.<String, String>stream("words").groupBy((key, word) -> word).count().toStream()
        .mapValues((word, n) -> word + " " + n).to("counts");
    try (var streams = new KafkaStreams(builder.build(), settings)) {
      streams.start();
      System.in.readAllBytes();
    }
  }
}
