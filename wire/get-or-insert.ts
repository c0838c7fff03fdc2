type MapLike<K, V> = { get(key: K): V | undefined; set(key: K, value: V): unknown }

/** The key's value, which is created and added if there is none. */
export function getOrInsert<K, V>(map: MapLike<K, V>, key: K, create: () => NoInfer<V>): V {
  let value = map.get(key)
  if (value === undefined) map.set(key, (value = create()))
  return value
}
