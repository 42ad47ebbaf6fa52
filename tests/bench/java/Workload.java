import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Runs one producer at a fixed rate and one consumer, and reports the end-to-end latency.
 *
 * <p>Each input line is a run, "BOOTSTRAP TOPIC RATE SECONDS BACKLOG_TOPIC", and gets one line of JSON. The backlog
 * topic, unless it is "-", is read from its start meanwhile. One JVM serves all runs, so that it is equally warm for
 * every broker.
 */
public final class Workload {
    private static final int RECORD_BYTES = 1024;
    /** The records of the first second are not measured, because connections and fetch sessions are being set up. */
    private static final long RAMP_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final Duration POLL = Duration.ofMillis(100);
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();

    /** All runs on a cluster share a producer. The buffers of a new one would lengthen the garbage collector's pauses. */
    private static KafkaProducer<byte[], byte[]> producer;
    private static String producerBootstrap;

    private final String bootstrap;
    private final String topic;
    private final int rate;
    /** The number of records sent. It is the maximum until the producer has finished. */
    private volatile long sent = Long.MAX_VALUE;
    private long lastReceipt;

    private Workload(String bootstrap, String topic, int rate) {
        this.bootstrap = bootstrap;
        this.topic = topic;
        this.rate = rate;
    }

    public static void main(String[] args) {
        try (BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                String[] f = line.split(" ");
                System.out.println(new Workload(f[0], f[1], Integer.parseInt(f[2])).run(Double.parseDouble(f[3]), f[4]));
            }
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private String run(double seconds, String backlogTopic) throws Exception {
        connectProducer(bootstrap);
        try (KafkaConsumer<byte[], byte[]> consumer = consumerOf(topic)) {
            consumer.seekToEnd(consumer.assignment());
            consumer.assignment().forEach(consumer::position);
            int partitions = producer.partitionsFor(topic).size();
            long start = System.nanoTime();
            long measureFrom = start + RAMP_NANOS;
            long end = measureFrom + (long) (seconds * 1e9);
            Future<long[]> received = THREADS.submit(() -> receive(consumer, measureFrom, end));
            Future<Double> backlog = THREADS.submit(() -> backlogTopic.equals("-") ? 0.0 : readBacklog(backlogTopic, measureFrom, end));
            send(partitions, start, end);
            long[] nanos = received.get(2, TimeUnit.MINUTES);
            return String.format(Locale.ROOT, "{\"records\":%d,\"rate\":%.0f,\"p50_ms\":%.3f,\"p99_ms\":%.3f,\"backlog_mb_per_second\":%.1f}",
                    sent, sent / ((lastReceipt - start) / 1e9), quantile(nanos, 0.5), quantile(nanos, 0.99), backlog.get());
        }
    }

    private static void connectProducer(String bootstrap) {
        if (bootstrap.equals(producerBootstrap)) {
            return;
        }
        if (producer != null) {
            producer.close(Duration.ZERO);
        }
        // Every batch takes batch.size of the buffer, so the default buffer would limit the requests in flight to 100 partitions.
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "acks", "all", "linger.ms", 1, "batch.size", 128 << 10,
                "buffer.memory", 128 << 20);
        producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        producerBootstrap = bootstrap;
    }

    private KafkaConsumer<byte[], byte[]> consumerOf(String name) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "earliest");
        KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        List<TopicPartition> all = consumer.partitionsFor(name).stream().map(p -> new TopicPartition(name, p.partition())).toList();
        consumer.assign(all);
        return consumer;
    }

    /** Sends random records to random partitions, as keys would. Each carries the time at which it was due, so a stall counts for every record that it delays. */
    private void send(int partitions, long start, long end) throws Exception {
        Random random = new Random(1);
        byte[] value = new byte[RECORD_BYTES];
        random.nextBytes(value);
        AtomicReference<Exception> failure = new AtomicReference<>();
        long count = 0;
        for (long due = start; due < end && System.nanoTime() < end; due = start + ++count * 1_000_000_000L / rate) {
            for (long wait = due - System.nanoTime(); wait > 0; wait = due - System.nanoTime()) {
                LockSupport.parkNanos(wait);
            }
            ByteBuffer.wrap(value).putLong(due); // The producer copies the value before send returns.
            producer.send(new ProducerRecord<>(topic, random.nextInt(partitions), null, value), (metadata, e) -> failure.compareAndSet(null, e));
        }
        sent = count;
        producer.flush();
        if (failure.get() != null) {
            throw failure.get();
        }
    }

    /** Consumes every record that is sent, and returns the sorted latencies of the measured ones. */
    private long[] receive(KafkaConsumer<byte[], byte[]> consumer, long measureFrom, long end) {
        long[] nanos = new long[(int) ((end - measureFrom) / 1e9 * rate) + 2];
        int measured = 0;
        for (long count = 0; count < sent;) {
            for (ConsumerRecord<byte[], byte[]> r : consumer.poll(POLL)) {
                lastReceipt = System.nanoTime();
                long due = ByteBuffer.wrap(r.value()).getLong();
                if (due >= measureFrom) {
                    nanos[measured++] = lastReceipt - due;
                }
                count++;
            }
        }
        Arrays.sort(nanos, 0, measured);
        return Arrays.copyOf(nanos, measured);
    }

    /** Reads a topic from its start until its end or the end of the run, and returns the rate in MB/s. */
    private double readBacklog(String name, long from, long end) {
        try (KafkaConsumer<byte[], byte[]> consumer = consumerOf(name)) {
            long total = consumer.endOffsets(consumer.assignment()).values().stream().mapToLong(Long::longValue).sum();
            LockSupport.parkNanos(from - System.nanoTime());
            long began = System.nanoTime();
            long count = 0;
            while (count < total && System.nanoTime() < end) {
                count += consumer.poll(POLL).count();
            }
            return count * RECORD_BYTES / 1e6 / ((System.nanoTime() - began) / 1e9);
        }
    }

    /** Returns 0 if the producer fell so far behind that it sent no measured record. */
    private static double quantile(long[] sorted, double q) {
        return sorted.length == 0 ? 0 : sorted[(int) (q * sorted.length)] / 1e6;
    }
}
