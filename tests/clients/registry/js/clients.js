// Drives Confluent's serializers against three registry URLs, and prints each value as TOPIC DATA in hexadecimal.
"use strict";

const assert = require("node:assert/strict");
const { create, createFileRegistry, createMutableRegistry, fromJson } = require("@bufbuild/protobuf");
const { FileDescriptorProtoSchema } = require("@bufbuild/protobuf/wkt");
const { Compatibility, SchemaRegistryClient } = require("@confluentinc/schemaregistry/dist/schemaregistry-client");
const { AvroDeserializer, AvroSerializer } = require("@confluentinc/schemaregistry/dist/serde/avro");
const { JsonDeserializer, JsonSerializer } = require("@confluentinc/schemaregistry/dist/serde/json");
const { ProtobufDeserializer, ProtobufSerializer } = require("@confluentinc/schemaregistry/dist/serde/protobuf");
const { SerdeType } = require("@confluentinc/schemaregistry/dist/serde/serde");

/**
 * @param {string} topic
 * @param {object} value
 * @param {{serialize(topic: string, value: object): Promise<Buffer>}} serializer
 * @param {{deserialize(topic: string, data: Buffer): Promise<{to: string}>}} deserializer
 */
async function roundTrip(topic, value, serializer, deserializer) {
  const data = await serializer.serialize(topic, value);
  assert.equal((await deserializer.deserialize(topic, data)).to, "the castle");
  console.log(topic, data.toString("hex"));
}

/** @param {string[]} urls */
async function main(urls) {
  const [first, second, third] = urls.map((url) => new SchemaRegistryClient({ baseURLs: [url] }));
  const file = fromJson(FileDescriptorProtoSchema, {
    name: "letter.proto",
    syntax: "proto3",
    messageType: [{ name: "Letter", field: [{ name: "to", jsonName: "to", number: 1, label: "LABEL_OPTIONAL", type: "TYPE_STRING" }] }],
  });
  const letter = createFileRegistry(file, () => undefined).getMessage("Letter");
  assert.ok(letter);
  const registry = createMutableRegistry(letter);

  await first.register("js-avro-value", { schema: '{"type":"record","name":"Letter","fields":[{"name":"to","type":"string"}]}' });
  await first.register("js-json-value", { schemaType: "JSON", schema: '{"type":"object","properties":{"to":{"type":"string"}}}' });
  const latest = { useLatestVersion: true };
  const { VALUE } = SerdeType;
  await roundTrip("js-avro", { to: "the castle" }, new AvroSerializer(second, VALUE, latest), new AvroDeserializer(third, VALUE, {}));
  await roundTrip("js-json", { to: "the castle" }, new JsonSerializer(second, VALUE, { ...latest, validate: true }), new JsonDeserializer(third, VALUE, {}));
  for (const [client, conf] of /** @type {const} */ ([[first, { autoRegisterSchemas: true }], [second, {}], [second, latest]])) {
    const serializer = new ProtobufSerializer(client, VALUE, { ...conf, registry });
    await roundTrip("js-protobuf", create(letter, { to: "the castle" }), serializer, new ProtobufDeserializer(third, VALUE, {}));
  }

  assert.deepEqual(await third.getAllVersions("js-protobuf-value"), [1]);
  await second.updateCompatibility("js-avro-value", Compatibility.FULL);
  assert.equal(await third.getCompatibility("js-avro-value"), Compatibility.FULL);
  assert.equal(await third.testSubjectCompatibility("js-avro-value", { schema: '"int"' }), false);
  await assert.rejects(first.register("js-avro-value", { schema: '"int"' }), { status: 409 });
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exitCode = 1;
});
