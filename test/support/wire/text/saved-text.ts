// Writes text as editors, PowerShell and spreadsheets save it.

export type Saved =
  'utf8' | 'utf8-bom' | 'utf16le-bom' | 'utf16be-bom' | 'utf32le-bom' | 'windows-1252'

/** The bytes of the file. `windows-1252` takes characters below U+0100. */
export function savedAs(encoding: Saved, text: string): Buffer {
  const marked = `\uFEFF${text}`
  switch (encoding) {
    case 'utf8':
      return Buffer.from(text)
    case 'utf8-bom':
      return Buffer.from(marked)
    case 'utf16le-bom':
      return Buffer.from(marked, 'utf16le')
    case 'utf16be-bom':
      return Buffer.from(marked, 'utf16le').swap16()
    case 'utf32le-bom':
      return Buffer.from(
        Uint32Array.from(Array.from(marked, each => each.codePointAt(0) ?? 0)).buffer,
      )
    case 'windows-1252':
      break
  }
  return Buffer.from(text, 'latin1')
}
