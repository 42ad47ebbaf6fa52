import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;

/** Drives Confluent's registry client against three registry URLs. */
public class Clients {
  static void expect(Object got, Object want) {
    if (!Objects.equals(got, want)) {
      throw new AssertionError("got " + got + ", want " + want);
    }
  }

  public static void main(String[] urls) throws Exception {
    var first = new CachedSchemaRegistryClient(urls[0], 10);
    var second = new CachedSchemaRegistryClient(urls[1], 10);
    var third = new CachedSchemaRegistryClient(urls[2], 10);

    String seal = "{\"type\":\"fixed\",\"name\":\"castle.Seal\",\"size\":2}";
    first.register("java-seal", new AvroSchema(seal));
    var letter = new AvroSchema(
        "{\"type\":\"record\",\"name\":\"castle.Letter\",\"b\":1,\"a\":2,\"fields\":[{\"name\":\"seal\",\"type\":\"castle.Seal\"}]}",
        List.of(new SchemaReference("castle.Seal", "java-seal", 1)), Map.of("castle.Seal", seal), null);
    int id = first.register("java-value", letter);
    expect(second.getId("java-value", letter), id);
    expect(second.getVersion("java-value", letter), 1);
    expect(third.getSchemaById(id).canonicalString(), letter.canonicalString());
    expect(third.getLatestSchemaMetadata("java-value").getSchema(), letter.canonicalString());
    expect(third.getAllSubjectsById(id), List.of("java-value"));
    int normalized = second.register("java-normalized", letter, true);
    expect(third.getSchemaById(normalized).canonicalString(), letter.normalize().canonicalString());

    expect(second.updateCompatibility("java-value", "FULL"), "FULL");
    expect(third.getCompatibility("java-value"), "FULL");
    expect(third.testCompatibility("java-value", new AvroSchema("\"int\"")), false);
    expect(second.setMode("READONLY", "java-value"), "READONLY");
    try {
      first.deleteSubject("java-value");
      throw new AssertionError("a read-only subject was deleted");
    } catch (RestClientException e) {
      expect(e.getErrorCode(), 42205);
    }
    second.deleteMode("java-value");
    expect(first.deleteSubject("java-value"), List.of(1));
    expect(second.deleteSubject("java-value", true), List.of(1));
  }
}
