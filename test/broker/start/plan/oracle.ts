// The table of directories, buckets and flags, and the right result of each start. It knows only how world.ts made the
// directories and buckets, and imports nothing from the broker.

/** The records that each directory with a standalone log has. */
const standaloneLogs = {
  unused: [],
  standalone: ['a'],
  primary: ['p'],
  failedBack: ['p', 'q', 'r'],
  remirrored: ['p', 'q', 'r'],
} as const
const otherDirectories = [
  'absent',
  'cache',
  'promotedCache',
  'drill',
  'node',
  'noChain',
  'newer',
] as const

/** The records that each bucket with a complete log has. `reused` is the mirror of `remirrored`. */
const bucketLogs = {
  log: ['b'],
  copy: ['c'],
  mirror: ['p'],
  promoted: ['p', 'q'],
  reused: ['p', 'q', 'r'],
} as const
const otherBuckets = ['empty', 'left', 'retired', 'incomplete', 'noMetastore', 'denied'] as const

const modes = [
  'plain',
  'node',
  'storage',
  'promote',
  'readOnly',
  'fromStorage',
  'fromMirror',
] as const

/** The ids in these flags match nothing. */
export const extraFlags = {
  none: {},
  leftovers: { acceptLoss: 'loss-00000000', removeMirror: 'mistyped', offsetJump: 1000 },
  assumeLoss: { assumeLoss: true },
  lostLogDirs: { lostLogDirs: ['0123456789abcdef'] },
} as const

export type DirectoryName = keyof typeof standaloneLogs | (typeof otherDirectories)[number]
export type BucketName = keyof typeof bucketLogs | (typeof otherBuckets)[number]

export interface Row {
  readonly directory: DirectoryName
  readonly bucket: BucketName
  readonly mode: (typeof modes)[number]
  readonly extra: keyof typeof extraFlags
}

/** A primary that finds its mirror promoted is `fenced`: it fails, and records that in its directory. */
export type Expected =
  { readonly plan: string; readonly records: readonly string[] } | 'rejected' | 'fenced'

const keys = <T extends object>(table: T): (keyof T)[] => Object.keys(table) as (keyof T)[]
const lookUp = (
  table: Readonly<Record<string, readonly string[]>>,
  name: string,
): readonly string[] | undefined => table[name]

const directories: readonly DirectoryName[] = [...keys(standaloneLogs), ...otherDirectories]

export const rows: readonly Row[] = directories.flatMap(directory =>
  modes.flatMap(mode =>
    listBuckets(directory, mode).flatMap(bucket =>
      keys(extraFlags).map(extra => ({ directory, bucket, mode, extra })),
    ),
  ),
)

/** A start that names no bucket reaches one only as its mirror. */
function listBuckets(directory: DirectoryName, mode: Row['mode']): readonly BucketName[] {
  if (mode !== 'plain' && mode !== 'node') return [...keys(bucketLogs), ...otherBuckets]
  if (directory !== 'primary') return [directory === 'remirrored' ? 'reused' : 'empty']
  return mode === 'plain' ? ['mirror', 'promoted', 'left', 'retired'] : ['mirror']
}

export function nameOf({ directory, bucket, mode, extra }: Row): string {
  return `directory ${directory}, bucket ${bucket}, flags ${mode} and ${extra}`
}

export function expectedOf(row: Row): Expected {
  const own = lookUp(standaloneLogs, row.directory)
  const expected = own === undefined ? withoutOwnLog(row) : withOwnLog(row, own)
  if (row.extra !== 'lostLogDirs') return expected
  // Only a log that is in a bucket already has no log directories to compare the id with.
  const isInBucket =
    ['storage', 'promote', 'readOnly'].includes(row.mode) && row.bucket in bucketLogs
  return isInBucket ? expected : 'rejected'
}

function withOwnLog({ directory, bucket, mode }: Row, records: readonly string[]): Expected {
  if (mode === 'node') return { plan: 'importLog', records }
  const isUnused = bucket === 'empty' && directory !== 'primary' && directory !== 'remirrored'
  if (mode === 'storage') return isUnused ? { plan: 'moveToBucket', records } : 'rejected'
  if (mode === 'promote' || mode === 'readOnly') return 'rejected'
  const resumed = { plan: 'resume', records }
  if (mode === 'plain') return directory === 'primary' && bucket !== 'mirror' ? 'fenced' : resumed
  if (directory === 'primary') {
    return bucket === 'mirror' && mode === 'fromStorage' ? resumed : 'rejected'
  }
  if (directory !== 'failedBack' && directory !== 'remirrored') return 'rejected'
  if (['log', 'copy', 'promoted', 'incomplete'].includes(bucket)) return 'rejected'
  return directory === 'remirrored' && ['left', 'retired'].includes(bucket) ? 'fenced' : resumed
}

function withoutOwnLog({ directory, bucket, mode }: Row): Expected {
  const records = lookUp(bucketLogs, bucket)
  const serve = (plan: string | undefined): Expected =>
    plan && records ? { plan, records } : 'rejected'
  if (directory === 'node' && mode === 'node') return { plan: 'resume', records: ['n'] }
  if (directory === 'drill' && mode === 'readOnly') return serve('drill')
  const isItsCache = ['cache log', 'promotedCache promoted'].includes(`${directory} ${bucket}`)
  if (isItsCache && (mode === 'storage' || mode === 'promote')) return serve('resume')
  if (directory !== 'absent') return 'rejected'
  if (mode === 'node') return { plan: 'join', records: [] }
  if (mode === 'plain' || (mode === 'storage' && bucket === 'empty')) {
    return { plan: 'create', records: [] }
  }
  if (mode === 'readOnly') return serve('drill')
  const plans: Record<typeof mode, Partial<Record<BucketName, string>>> = {
    storage: { log: 'resume', promoted: 'resume', copy: 'detachCopy' },
    promote: { mirror: 'promote', reused: 'promote', promoted: 'resume' },
    fromStorage: { log: 'leaveBucket', promoted: 'leaveBucket' },
    fromMirror: { mirror: 'leaveBucket', reused: 'leaveBucket', promoted: 'leaveBucket' },
  }
  return serve(plans[mode][bucket])
}
