// Finds a key that occurs twice in a JSON object, where `JSON.parse` would silently keep the last value.

/** A string, with the colon that makes it a key, or a brace. */
const token = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|[{}]/g

/** The first key that any object in `json` repeats. `json` MUST be valid. */
export function findRepeatedKey(json: string): string | undefined {
  const objects: Set<string>[] = []
  for (const [text, quoted = '', colon] of json.matchAll(token)) {
    if (text === '{') objects.push(new Set())
    else if (text === '}') objects.pop()
    else if (colon !== undefined) {
      const key = JSON.parse(quoted) as string
      if (objects.at(-1)?.has(key)) return key
      objects.at(-1)?.add(key)
    }
  }
  return undefined
}
