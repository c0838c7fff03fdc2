// A few instants in many formats. The model looks up the instant of a string, so it needs no parser.

const instants = [
  '2025-09-30T09:05:00Z',
  '2025-12-31T22:30:00Z',
  '2026-01-01T00:00:00Z',
  '2026-01-01T10:00:00Z',
  '2026-01-01T10:00:00.250Z',
  '2026-01-02T00:00:00Z',
  '2026-04-15T12:00:00Z',
  '2026-10-20T00:00:00Z',
].map(Date.parse)

/** The instant of each string in {@link timesByFormat}, in milliseconds since the epoch. */
export const instantsByText = new Map<unknown, number>()

const iso = (ms: number, hours = 0): string => new Date(ms + hours * 3_600_000).toISOString()
const pattern = (replacement: string) => (ms: number) =>
  iso(ms).replace(/(\d+)-(\d+)-(\d+)T(\d+:\d+):(\d+).*/, replacement)

function formatAll(precisionMs: number, format: (ms: number) => string): string[] {
  const exact = instants.filter(ms => ms % precisionMs === 0)
  for (const ms of exact) instantsByText.set(format(ms), ms)
  return exact.map(ms => format(ms))
}

const offsets = [
  ...formatAll(1, ms => iso(ms, 2).replace('Z', '+02:00')),
  ...formatAll(1000, ms => iso(ms, -5).replace('.000Z', '-05:00')),
  ...formatAll(1000, ms => iso(ms, 5.5).replace('.000Z', '+0530')),
]
const isoFormats = [
  formatAll(1, iso),
  formatAll(1, ms => iso(ms).replace('.000', '')),
  formatAll(1000, pattern('$1-$2-$3 $4:$5')),
  formatAll(86_400_000, pattern('$1-$2-$3')),
  offsets,
]
const unambiguousFormats = [
  ...isoFormats,
  formatAll(60_000, pattern('$1/$2/$3 $4')),
  formatAll(60_000, pattern('$3.$2.$1 $4')),
  formatAll(1000, ms => new Date(ms).toUTCString()),
]

export const isoTimes: readonly string[] = isoFormats.flat()
export const unambiguousTimes: readonly string[] = unambiguousFormats.flat()

/** The values that one field can have. */
export const timesByFormat: readonly (readonly string[])[] = [
  ...unambiguousFormats,
  isoTimes,
  unambiguousTimes,
  formatAll(60_000, pattern('$3/$2/$1 $4')),
  formatAll(1000, ms => new Date(ms).toLocaleString('en-US', { timeZone: 'UTC' })),
]
