/** The `ws` options of the benchmarks' own clients and servers. */
export const socketOptions = {
  perMessageDeflate: false,
  maxPayload: 4 << 20,
  skipUTF8Validation: true,
} as const
