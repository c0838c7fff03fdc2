// Runs the jobs on standard input with a JavaScript client; clients.long.test.ts describes them.
// Usage: node serde.mjs TOOLS confluent|kafkajs REGISTRY_URL

import { createRequire } from 'node:module'
import { json } from 'node:stream/consumers'

const [tools, name, url] = process.argv.slice(2)
const require = createRequire(`${tools}/`)

function confluent() {
  const serde = require('@confluentinc/schemaregistry')
  const protobuf = require('@bufbuild/protobuf')
  const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
  const client = new serde.SchemaRegistryClient({ baseURLs: [url] })
  const prefixes = { AVRO: 'Avro', JSON: 'Json', PROTOBUF: 'Protobuf' }
  const create = (type, role, options) =>
    new serde[prefixes[type] + role](client, serde.SerdeType.VALUE, options)
  return {
    async write({ type, topic, schema, reference, descriptors, value }) {
      if (type === 'PROTOBUF') {
        const files = protobuf.fromBinary(
          FileDescriptorSetSchema,
          Buffer.from(descriptors, 'base64'),
        )
        const registry = protobuf.createFileRegistry(files)
        const message = protobuf.fromJson(registry.getMessage('shop.Order'), value)
        return create(type, 'Serializer', { autoRegisterSchemas: true, registry }).serialize(
          topic,
          message,
        )
      }
      const referenced = { schemaType: type, schema: reference.schema }
      await client.register(reference.name, referenced)
      const version = await client.getVersion(reference.name, referenced)
      const references = [{ name: reference.name, subject: reference.name, version }]
      const id = await client.register(`${topic}-value`, { schemaType: type, schema, references })
      return create(type, 'Serializer', { useSchemaId: id }).serialize(topic, value)
    },
    read: ({ type, topic }, bytes) => create(type, 'Deserializer', {}).deserialize(topic, bytes),
  }
}

function kafkajs() {
  const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')
  // A new client has no cache, so it uses the text that the registry returns.
  const client = () => new SchemaRegistry({ host: url })
  return {
    async write({ type, topic, schema, reference, value }) {
      await client().register({ type, schema: reference.schema }, { subject: reference.name })
      const references = [{ name: reference.name, subject: reference.name, version: 1 }]
      const { id } = await client().register(
        { type, schema, references },
        { subject: `${topic}-value` },
      )
      return client().encode(id, value)
    },
    read: (_, bytes) => client().decode(bytes),
  }
}

const { read, write } = { confluent, kafkajs }[name]()
const results = []
for (const job of await json(process.stdin))
  try {
    const bytes = job.bytes && Buffer.from(job.bytes, 'base64')
    results.push(bytes ? await read(job, bytes) : (await write(job)).toString('base64'))
  } catch (error) {
    if (error.status === undefined) throw error
    results.push({ status: error.status })
  }
process.stdout.write(
  JSON.stringify(results, (key, value) => (key === '$typeName' ? undefined : value)),
)
