// Detects CSV syntax in the input of `logloom produce -K`, which splits lines without parsing them.

const quote = 0x22

/** Returns a function that says what a line loses by not being parsed as CSV, or undefined for other delimiters. */
export function createCsvDetector(
  delimiter: string,
): ((line: Buffer, number: number) => string | undefined) | undefined {
  if (!/^[,;|\t]$/.test(delimiter)) return undefined
  const byte = delimiter.charCodeAt(0)
  return (line, number) => {
    if (number === 1 && /^"?sep=[,;|\t]/i.test(line.toString('latin1', 0, 6))) {
      return 'is the sep= line of a CSV file, and is stored as a record'
    }
    const at = line.indexOf(quote)
    // In a JSON object or array, the first quote follows a bracket.
    const valueStart = String.fromCharCode(line[line.indexOf(byte) + 1] ?? 0)
    if (at < 0 || (at > 0 && line[at - 1] !== byte) || valueStart === '{' || valueStart === '[') {
      return undefined
    }
    return line.filter(each => each === quote).length % 2 === 0
      ? 'has a quoted CSV field, whose quotes are stored'
      : 'ends inside a quoted CSV field, whose line break starts another record'
  }
}
