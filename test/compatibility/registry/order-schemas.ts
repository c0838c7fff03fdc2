// Three versions of an order in each format. Each references a customer. The second adds a note, and the third
// changes the type of the count, which is incompatible.

export interface Family {
  readonly type: 'AVRO' | 'JSON' | 'PROTOBUF'
  /** The name is also its subject. */
  readonly reference: { readonly name: string; readonly schema: string }
  readonly versions: readonly string[]
}

const order = { count: 2, labels: { gift: 'yes' }, customer: { name: 'Zoë' } }

/** One for each version. */
export const values: readonly object[] = [
  order,
  { ...order, note: 'tea' },
  { ...order, count: 'two' },
]

const avro = (count: string, ...more: object[]): string =>
  JSON.stringify({
    type: 'record',
    name: 'Order',
    namespace: 'shop',
    fields: [
      { name: 'count', type: count },
      { name: 'labels', type: { type: 'map', values: 'string' } },
      { name: 'customer', type: 'people.Customer' },
      ...more,
    ],
  })

const jsonSchema = (count: string, more?: object): string =>
  JSON.stringify({
    title: 'Order',
    type: 'object',
    properties: {
      count: { type: count },
      labels: { type: 'object', additionalProperties: { type: 'string' } },
      customer: { $ref: 'customer.json' },
      ...more,
    },
    additionalProperties: false,
  })

const protobuf = (count: string, more = ''): string => `syntax = "proto3";
  package shop;
  import "customer.proto";
  option java_package = "com.example.shop";
  message Order { ${count} count = 1; map<string, string> labels = 2; people.Customer customer = 3; ${more} }`

export const families: readonly Family[] = [
  {
    type: 'AVRO',
    reference: {
      name: 'people.Customer',
      schema:
        '{"type":"record","name":"people.Customer","fields":[{"name":"name","type":"string"}]}',
    },
    versions: [
      avro('int'),
      avro('int', { name: 'note', type: 'string', default: '' }),
      avro('string'),
    ],
  },
  {
    type: 'JSON',
    reference: {
      name: 'customer.json',
      schema: '{"$id":"customer.json","type":"object","properties":{"name":{"type":"string"}}}',
    },
    versions: [
      jsonSchema('integer'),
      jsonSchema('integer', { note: { type: 'string' } }),
      jsonSchema('string'),
    ],
  },
  {
    type: 'PROTOBUF',
    reference: {
      name: 'customer.proto',
      schema: 'syntax = "proto3"; package people; message Customer { string name = 1; }',
    },
    versions: [
      protobuf('int32'),
      protobuf('int32', 'optional string note = 4;'),
      protobuf('string'),
    ],
  },
]
