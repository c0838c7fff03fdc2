// Sanitizes untrusted text for the terminal, so that names, descriptions and messages cannot inject escape sequences or
// spoof other output.

import { isUtf8 } from 'node:buffer'

/** C0 and C1 controls except LF and tab, DEL, bidirectional controls, and Unicode line and paragraph separators. */
const controlCharacters =
  // oxlint-disable-next-line no-control-regex
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g
// oxlint-disable-next-line no-control-regex
const nonAsciiControls = /[\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g

/** For multi-line text. */
export function printable(text: string): string {
  return text.replace(controlCharacters, '?')
}

/** For text that must stay on one line, such as a table cell. */
export function printableLine(text: string): string {
  return printable(text).replace(/[\n\t]/g, '?')
}

/** Bytes as one line, with `\xNN` for control characters, and for all non-ASCII bytes unless they are UTF-8. */
export function printableBytes(bytes: Uint8Array): string {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const escape = (text: string, encoding: BufferEncoding): string =>
    Buffer.from(text, encoding).toString('hex').replaceAll(/../g, String.raw`\x$&`)
  const text = isUtf8(buffer)
    ? buffer.toString().replace(controlCharacters, each => escape(each, 'utf8'))
    : buffer.toString('latin1').replace(/[^ -~\n\t]+/g, each => escape(each, 'latin1'))
  return text.replaceAll('\n', String.raw`\n`).replaceAll('\t', String.raw`\t`)
}

/** Serializes to terminal-safe JSON. `JSON.stringify` already escapes C0. */
export function printableJson(value: unknown): string {
  return printableSource(JSON.stringify(value))
}

/** Like {@link printableJson}, for text that is already JSON. */
export function printableSource(json: string): string {
  return json.replace(
    nonAsciiControls,
    each => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
