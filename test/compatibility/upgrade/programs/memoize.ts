// Caches the results of a function for the analysis of one release.

/** Keeps each result for as long as the returned function is reachable. */
export function memoize<K, V>(compute: (key: K) => V): (key: K) => V {
  const results = new Map<K, V>()
  return key => {
    const result = results.get(key) ?? compute(key)
    results.set(key, result)
    return result
  }
}
