import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** {@code Defaults BOOTSTRAP TOPIC}: the Java client of TestClientsLeaveADegradedNode. */
public class Defaults {
  public static void main(String[] args) {
    String topic = args[1];
    var out = producer(settings(args[0], Map.of()));
    repeat("producer", () -> out.send(new ProducerRecord<>(topic, "record")).get().hasOffset());

    var in = new KafkaConsumer<>(settings(args[0], Map.of("group.id", topic)), new StringDeserializer(), new StringDeserializer());
    in.subscribe(List.of(topic));
    repeat("group", () -> {
      if (in.poll(Duration.ofSeconds(1)).isEmpty()) {
        return false;
      }
      try {
        in.commitSync();
        return true;
      } catch (KafkaException e) {
        e.printStackTrace();
        return false;
      }
    });

    var transactional = producer(settings(args[0], Map.of("transactional.id", topic)));
    transactional.initTransactions();
    repeat("transaction", () -> {
      transactional.beginTransaction();
      try {
        transactional.send(new ProducerRecord<>(topic, "record"));
        transactional.commitTransaction();
        return true;
      } catch (KafkaException e) {
        e.printStackTrace();
        transactional.abortTransaction();
        return false;
      }
    });
  }

  static Map<String, Object> settings(String bootstrap, Map<String, Object> own) {
    var all = new HashMap<>(own);
    all.put("bootstrap.servers", bootstrap);
    return all;
  }

  static KafkaProducer<String, String> producer(Map<String, Object> settings) {
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  interface Step {
    boolean succeeds() throws Exception;
  }

  /** Prints the role after each step that succeeds. An exception ends the process. */
  static void repeat(String role, Step step) {
    new Thread(() -> {
      try {
        for (; ; Thread.sleep(100)) {
          if (step.succeeds()) {
            System.out.println(role);
          }
        }
      } catch (Exception e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
      }
    }).start();
  }
}
