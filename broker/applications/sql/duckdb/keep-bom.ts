// MUST be imported before DuckDB's API, whose TextDecoder would drop a leading U+FEFF from every string of a result.

globalThis.TextDecoder = class extends TextDecoder {
  constructor(...[encoding, options]: ConstructorParameters<typeof TextDecoder>) {
    super(encoding, { ignoreBOM: true, ...options })
  }
}
