// The JSON value `null` in a record, where `null` itself stands for a tombstone.

/**
 * The value of a record that holds the JSON text `null`. It differs from `null`, which is a tombstone, so forwarding
 * the record deletes no key. Sending it stores that text.
 */
export const jsonNull: object = /* @__PURE__ */ Object.freeze({
  toJSON: () => null,
  toString: () => 'null',
})

/** The `deserialize` functions of the topics that store JSON. */
export const jsonDeserializers = /* @__PURE__ */ new WeakSet<object>()
