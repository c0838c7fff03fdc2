// Formats commands for the user to paste into a shell.

export function shellCommand(words: readonly string[]): string {
  return words.map(quoted).join(' ')
}

function quoted(text: string): string {
  return /^[\w./:=,@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
