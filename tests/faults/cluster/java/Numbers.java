import java.security.Security;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * {@code Numbers BOOTSTRAP TOPIC PARTITIONS}: an idempotent producer, a member of a group, and one that copies in transactions. Package
 * ledger defines their protocol.
 */
public class Numbers {
  static final Duration PAUSE = Duration.ofMillis(50);

  static volatile long written = -1;

  public static void main(String[] args) throws Exception {
    Security.setProperty("networkaddress.cache.ttl", "0"); // Nodes change their addresses.
    Security.setProperty("networkaddress.cache.negative.ttl", "0");
    String topic = args[1];
    int partitions = Integer.parseInt(args[2]);
    var reader = new Thread(() -> run(() -> read(args[0], topic, partitions)));
    reader.start();
    var copier = new Thread(() -> run(() -> copy(args[0], topic, partitions)));
    copier.start();
    run(() -> write(args[0], topic, partitions));
    reader.join();
    copier.join();
  }

  interface Task {
    void run() throws Exception;
  }

  /** A failed thread must end the process, because nothing joins it. */
  static void run(Task t) {
    try {
      t.run();
    } catch (Throwable e) {
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  static void write(String bootstrap, String topic, int partitions) throws Exception {
    Properties p = properties(bootstrap);
    p.put("linger.ms", "0");
    p.put("request.timeout.ms", "1500");
    p.put("delivery.timeout.ms", String.valueOf(Integer.MAX_VALUE));
    p.put("max.block.ms", "120000");
    // If one request is delayed and the next is not, the later one is acknowledged first.
    p.put("max.in.flight.requests.per.connection", "1");
    try (var out = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
      long n = 0;
      for (; System.in.read() >= 0; n++) {
        for (int i = 0; i < partitions; i++) {
          int partition = i;
          long number = n;
          out.send(new ProducerRecord<>(topic, partition, null, String.valueOf(number)), (m, e) -> {
            if (e != null) {
              run(() -> {
                throw e;
              });
            }
            say("acked " + partition + " " + number);
          });
        }
      }
      out.flush();
      say("written " + n);
      written = n;
    }
  }

  static void read(String bootstrap, String topic, int partitions) {
    Properties p = properties(bootstrap);
    p.put("group.id", topic);
    p.put("group.protocol", "consumer");
    p.put("client.rack", "reader"); // A consumer with a rack may be redirected to the tail of a chain.
    p.put("auto.offset.reset", "earliest");
    p.put("enable.auto.commit", "false");
    p.put("request.timeout.ms", "1500");
    p.put("default.api.timeout.ms", "120000"); // It is also for how long a busy machine may take to start the consumer.
    Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
    try (var in = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
      in.subscribe(List.of(topic));
      while (written < 0 || next.size() < partitions || next.values().stream().anyMatch(o -> o.offset() < written)) {
        var records = in.poll(Duration.ofMillis(200));
        for (var r : records) {
          say("read " + r.partition() + " " + r.offset() + " " + r.value());
          next.put(new TopicPartition(topic, r.partition()), new OffsetAndMetadata(r.offset() + 1));
        }
        if (records.isEmpty()) {
          continue;
        }
        try {
          in.commitSync(Duration.ofSeconds(5));
        } catch (KafkaException e) {
          continue; // With the next ones.
        }
        for (var tp : records.partitions()) {
          say("committed " + tp.partition() + " " + next.get(tp).offset());
        }
      }
    }
  }

  static void copy(String bootstrap, String topic, int partitions) throws Exception {
    while (true) {
      try {
        copyAll(bootstrap, topic, partitions);
        return;
      } catch (KafkaException e) { // The next attempt resumes after the last committed transaction.
        System.err.println("the copier begins anew: " + e);
        Thread.sleep(PAUSE.toMillis());
      }
    }
  }

  /** Copies until the group has committed as much as was written. */
  static void copyAll(String bootstrap, String topic, int partitions) throws Exception {
    Properties from = properties(bootstrap);
    from.put("group.id", topic + "-copiers");
    from.put("isolation.level", "read_committed");
    from.put("auto.offset.reset", "earliest");
    from.put("enable.auto.commit", "false");
    from.put("request.timeout.ms", "1500");
    from.put("default.api.timeout.ms", "120000");
    Properties to = properties(bootstrap);
    to.put("transactional.id", topic + "-copier");
    to.put("transaction.timeout.ms", "20000");
    to.put("linger.ms", "0");
    to.put("request.timeout.ms", "1500");
    to.put("max.block.ms", "120000");
    Set<TopicPartition> all = new HashSet<>();
    for (int i = 0; i < partitions; i++) {
      all.add(new TopicPartition(topic, i));
    }
    try (var in = new KafkaConsumer<>(from, new StringDeserializer(), new StringDeserializer());
        var out = new KafkaProducer<>(to, new StringSerializer(), new StringSerializer())) {
      out.initTransactions();
      in.subscribe(List.of(topic));
      while (true) {
        var records = in.poll(Duration.ofMillis(200));
        if (records.isEmpty()) {
          if (written >= 0 && in.committed(all).values().stream().allMatch(o -> o != null && o.offset() >= written)) {
            return;
          }
          continue;
        }
        out.beginTransaction();
        for (var r : records) {
          out.send(new ProducerRecord<>(topic + "-copy", r.partition(), null, r.value()));
        }
        out.sendOffsetsToTransaction(records.nextOffsets(), in.groupMetadata());
        out.commitTransaction();
        Thread.sleep(4 * PAUSE.toMillis()); // This still leaves many transactions.
      }
    }
  }

  static Properties properties(String bootstrap) {
    Properties p = new Properties();
    p.put("bootstrap.servers", bootstrap);
    p.put("retry.backoff.ms", "50");
    p.put("retry.backoff.max.ms", "200");
    p.put("reconnect.backoff.ms", "50");
    p.put("reconnect.backoff.max.ms", "200");
    p.put("socket.connection.setup.timeout.ms", "500");
    p.put("socket.connection.setup.timeout.max.ms", "1000");
    p.put("metadata.max.age.ms", "500");
    p.put("metadata.recovery.rebootstrap.trigger.ms", "2000");
    return p;
  }

  static synchronized void say(String line) {
    System.out.println(line);
  }
}
