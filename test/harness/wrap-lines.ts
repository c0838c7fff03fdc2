// Wraps the paragraphs and list items of a Markdown page. Other blocks, such as tables and code, are left alone.

export const lineBytesMax = 120

const marker = /^\s*(?:[-*+]|\d+\.)\s+/
const verbatim = /^\s*(?:[|#<>]|!\[|```|\[[\w-]+\]: )/

export function wrapLines(markdown: string): string {
  const lines: string[] = []
  let isCode = false
  for (const line of markdown.split('\n')) {
    if (line.startsWith('```')) isCode = !isCode
    if (isCode || verbatim.test(line) || byteLength(line) <= lineBytesMax) lines.push(line)
    else lines.push(...wrapLine(line))
  }
  return lines.join('\n')
}

function wrapLine(line: string): readonly string[] {
  const head = marker.exec(line)?.[0] ?? ''
  const lines: string[] = []
  let current = head
  let isEmpty = true
  for (const word of wordsOf(line.slice(head.length))) {
    const longer = isEmpty ? current + word : `${current} ${word}`
    if (!isEmpty && byteLength(longer) > lineBytesMax) {
      lines.push(current)
      current = ' '.repeat(head.length) + word
    } else current = longer
    isEmpty = false
  }
  return [...lines, current]
}

/** A code span that fits on a line counts as one word. */
function wordsOf(text: string): readonly string[] {
  return text.match(/(?:`[^`]{1,80}`|\S)+/g) ?? []
}

const byteLength = (text: string): number => Buffer.byteLength(text)
