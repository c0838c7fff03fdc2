// Formats commands for the user to paste into a shell.

export function shellCommand(words: readonly string[]): string {
  return words.map(quoted).join(' ')
}

function quoted(text: string): string {
  return /^[\w./:=,@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/** The command that moves a consumer group past its deleted records, and moves no other offset. */
export const skipExpiredCommand = (group: string): string =>
  shellCommand(['logloom', 'group', 'reset', group, '--to', 'shift:0'])

export const deleteOffsetsCommand = (group: string, topics: readonly string[]): string =>
  shellCommand(['logloom', 'group', 'delete-offsets', group, '--topic', topics.join()])
