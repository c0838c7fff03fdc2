// The tokens and literals of `.proto` text (protobuf.dev, "Protocol Buffers Language Specification").

/** Space or a comment, which is captured; a name; a number; a string; or punctuation. */
const tokenPattern = new RegExp(
  [
    /(\s+|\/\/.*|\/\*[\s\S]*?\*\/)/,
    /[A-Za-z_]\w*/,
    /0[xX]\w*|\.?\d(?:[eE][-+]|[\w.])*/,
    /"[^"\\\n]*(?:\\.[^"\\\n]*)*"|'[^'\\\n]*(?:\\.[^'\\\n]*)*'/,
    /\/(?!\*)|[-+=;:,.(){}[\]<>]/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'y',
)
const escapePattern = /(\\(?:[0-7]{1,3}|[xX][\da-fA-F]{1,2}|u[\da-fA-F]{4}|U[\da-fA-F]{8}|.))/
const [escapeLetters, escapedCharacters] = ['abfnrtv\\\'"?', '\x07\b\f\n\r\t\v\\\'"?']

export const isIdentifier = (text: string): boolean => /^[A-Za-z_]\w*$/.test(text)

/** A cursor with one token of lookahead. Its errors name the line and the column. */
export class ProtoTokens {
  /** The next token, or '' at the end. */
  next = ''
  private readonly text: string
  private at = 0

  constructor(text: string) {
    this.text = text
    this.take()
  }

  get isString(): boolean {
    return /^["']/.test(this.next)
  }

  take(): string {
    const taken = this.next
    this.at += taken.length
    for (this.next = ''; this.next === '' && this.at < this.text.length; ) {
      tokenPattern.lastIndex = this.at
      const [token, space] = tokenPattern.exec(this.text) ?? this.failToScan()
      if (space === undefined) this.next = token
      else this.at += space.length
    }
    return taken
  }

  /** Takes the next token if it is `token`. */
  accept(token: string): boolean {
    return this.next === token && this.take() === token
  }

  expect(token: string): void {
    if (!this.accept(token)) this.unexpected(`"${token}"`)
  }

  identifier(): string {
    return isIdentifier(this.next) ? this.take() : this.unexpected('a name')
  }

  /** A dotted name, which may start with a dot. */
  name(): string {
    let name = (this.accept('.') ? '.' : '') + this.identifier()
    while (this.accept('.')) name += `.${this.identifier()}`
    return name
  }

  int32(): number {
    const sign = this.accept('-') ? -1n : 1n
    const value = sign * (integerOf(this.next) ?? this.unexpected('an integer'))
    if (BigInt.asIntN(32, value) !== value) this.fail(`${value} does not fit in 32 bits`)
    this.take()
    return Number(value)
  }

  /** Adjacent literals are concatenated. */
  bytes(): Buffer {
    if (!this.isString) this.unexpected('a string')
    const parts: Buffer[] = []
    for (; this.isString; this.take())
      parts.push(
        unescapeBytes(this.next.slice(1, -1)) ?? this.fail('a string has an invalid escape'),
      )
    return Buffer.concat(parts)
  }

  unexpected(expected: string): never {
    const found = this.next === '' ? 'the end' : `"${this.next.slice(0, 40)}"`
    this.fail(`expected ${expected}, but found ${found}`)
  }

  fail(reason: string): never {
    const lines = this.text.slice(0, this.at).split('\n')
    throw new Error(
      `line ${lines.length}, column ${(lines.at(-1) as string).length + 1}: ${reason}`,
    )
  }

  private failToScan(): never {
    const character = this.text.charAt(this.at)
    if (`"'/`.includes(character))
      this.fail(`a ${character === '/' ? 'comment' : 'string'} is not closed`)
    this.fail(`the character ${JSON.stringify(character)} is not allowed here`)
  }
}

/** The value of a decimal, octal or hexadecimal literal without a sign. */
export function integerOf(token: string): bigint | undefined {
  if (/^0[0-7]{1,30}$/.test(token)) return BigInt(`0o${token}`)
  return /^(0|[1-9]\d{0,30}|0x[\da-f]{1,30})$/i.test(token) ? BigInt(token) : undefined
}

/** The bytes that C escapes stand for. Undefined if an escape is invalid. */
export function unescapeBytes(text: string): Buffer | undefined {
  const parts = text.split(escapePattern).map((part, i) => {
    if (i % 2 === 0) return Buffer.from(part)
    if (/^\\[0-7]/.test(part)) return Buffer.of(Number.parseInt(part.slice(1), 8))
    if (part.length === 2) {
      const character = escapedCharacters[escapeLetters.indexOf(part.charAt(1))]
      return character === undefined ? undefined : Buffer.from(character)
    }
    const code = Number.parseInt(part.slice(2), 16)
    if (/^\\x/i.test(part)) return Buffer.of(code)
    return code > 0x10ffff ? undefined : Buffer.from(String.fromCodePoint(code))
  })
  return parts.every(part => part !== undefined) ? Buffer.concat(parts) : undefined
}

/** The content of a string literal, with C escapes. Bytes are escaped beyond ASCII, and strings are not. */
export function escapeLiteral(value: string | Uint8Array): string {
  const isText = typeof value === 'string'
  return (isText ? value : Buffer.from(value).toString('latin1')).replaceAll(
    isText ? /[^ -~\x80-\uffff]|["\\]/g : /[^ -~]|["'\\]/g,
    character =>
      '\n\r\t"\'\\'.includes(character)
        ? `\\${escapeLetters.charAt(escapedCharacters.indexOf(character))}`
        : `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`,
  )
}
