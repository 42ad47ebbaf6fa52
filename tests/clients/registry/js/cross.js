// Writes each case in a file with Confluent's serializers, and checks that they read Barnabas's records as the same value.
// The arguments are a registry URL and the file. Each record is printed in hexadecimal.
"use strict";

const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { createFileRegistry, createMutableRegistry, fromBinary, fromJsonString } = require("@bufbuild/protobuf");
const { FileDescriptorProtoSchema } = require("@bufbuild/protobuf/wkt");
const { SchemaRegistryClient } = require("@confluentinc/schemaregistry/dist/schemaregistry-client");
const { AvroDeserializer, AvroSerializer } = require("@confluentinc/schemaregistry/dist/serde/avro");
const { JsonDeserializer, JsonSerializer } = require("@confluentinc/schemaregistry/dist/serde/json");
const { ProtobufDeserializer, ProtobufSerializer } = require("@confluentinc/schemaregistry/dist/serde/protobuf");
const { SerdeType } = require("@confluentinc/schemaregistry/dist/serde/serde");

/** @typedef {Record<"Topic" | "Type" | "Schema" | "Import" | "Message" | "JSON" | "Ours", string>} Case */

/**
 * @param {string} name
 * @param {string} text
 */
function descriptor(name, text) {
  return Object.assign(fromBinary(FileDescriptorProtoSchema, Buffer.from(text, "base64")), { name });
}

/**
 * @param {SchemaRegistryClient} client
 * @param {Case} c
 * @returns {Promise<Buffer>}
 */
async function write(client, c) {
  if (c.Type === "PROTOBUF") {
    const kind = createFileRegistry(descriptor("event.proto", c.Schema), (name) => descriptor(name, c.Import)).getMessage(c.Message);
    assert.ok(kind);
    const serializer = new ProtobufSerializer(client, SerdeType.KEY, { autoRegisterSchemas: true, registry: createMutableRegistry(kind) });
    return serializer.serialize(c.Topic, fromJsonString(kind, c.JSON));
  }
  const references = c.Type === "AVRO" ? [{ name: "Seal", subject: "Seal", version: 1 }] : [];
  await client.register(`${c.Topic}-key`, { schemaType: c.Type, schema: c.Schema, references });
  const Serializer = c.Type === "AVRO" ? AvroSerializer : JsonSerializer;
  return new Serializer(client, SerdeType.KEY, { useLatestVersion: true }).serialize(c.Topic, JSON.parse(c.JSON));
}

/** @param {string[]} args */
async function main([url, path]) {
  const client = new SchemaRegistryClient({ baseURLs: [url] });
  for (const c of /** @type {Case[]} */ (JSON.parse(readFileSync(path, "utf8")))) {
    const data = await write(client, c);
    if (c.Ours) {
      const Deserializer = { AVRO: AvroDeserializer, JSON: JsonDeserializer }[c.Type] ?? ProtobufDeserializer;
      const reader = new Deserializer(client, SerdeType.KEY, {});
      // The clones have no prototypes, which differ between IDs.
      const read = async (/** @type {Buffer} */ key) => structuredClone(await reader.deserialize(c.Topic, key));
      assert.deepEqual(await read(Buffer.from(c.Ours, "hex")), await read(data), c.Topic);
    }
    console.log(data.toString("hex"));
  }
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exitCode = 1;
});
