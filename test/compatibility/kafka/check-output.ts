// Checks the output of a client program. Each program creates a topic with four partitions and sends 1,000 records (50
// for each of 20 keys, spread over its codecs). Two group members read and commit them; then it sends 20 more, which
// two new members read. It prints `codec NAME` for each codec, and `ROUND MEMBER PARTITION OFFSET KEY NUMBER HEADER`
// for each record.

interface Seen {
  readonly round: string
  readonly member: string
  readonly partition: string
  readonly offset: number
  readonly key: string
  readonly n: number
  readonly header: string
}

const records = 1000
const keys = 20

export interface Verdict {
  readonly faults: readonly string[]
  readonly facts: string
}

export function checkOutput(out: string): Verdict {
  const lines = out.split('\n').map(line => line.split(' '))
  const codecs = lines.flatMap(([word, name = '']) => (word === 'codec' ? [name] : []))
  const seen = lines.flatMap((line): Seen[] => {
    const [round = '', member = '', partition = '', offset, key = '', n, header = ''] = line
    if (round !== '1' && round !== '2') return []
    return [{ round, member, partition, offset: Number(offset), key, n: Number(n), header }]
  })
  const first = seen.filter(({ round }) => round === '1')
  const second = seen.filter(({ round }) => round === '2')
  const faults = [...storedFaults(first), ...orderFaults(seen), ...resumeFaults(second)]
  if (codecs.length === 0) faults.push('nothing was sent')
  const strange = seen.find(({ header }) => header !== 'from=test')
  if (strange !== undefined) faults.push(`header ${strange.header}`)
  const shares = ['a', 'b'].map(name => first.filter(({ member }) => member === name).length)
  return { faults, facts: `codecs ${codecs.join(',')}; members read ${shares.join('+')}` }
}

/** Each record exists once, and the records of a key are in one partition, in order. */
function storedFaults(first: readonly Seen[]): string[] {
  const distinct = new Map(first.map(each => [`${each.key} ${each.n}`, each]))
  const positions = new Set(first.map(({ offset, partition }) => `${partition} ${offset}`))
  const faults: string[] = []
  if (distinct.size !== records) faults.push(`${distinct.size} of ${records} records arrived`)
  if (positions.size !== distinct.size) faults.push('a record was stored twice')
  for (const key of new Set(first.map(each => each.key))) {
    const stored = [...distinct.values()].filter(each => each.key === key)
    stored.sort((a, b) => a.offset - b.offset)
    if (new Set(stored.map(({ partition }) => partition)).size > 1)
      faults.push(`${key} is in several partitions`)
    if (stored.some(({ n }, i) => n !== i)) faults.push(`${key} is stored out of order`)
  }
  return faults
}

function orderFaults(seen: readonly Seen[]): string[] {
  const last = new Map<string, number>()
  const faults = new Set<string>()
  for (const { member, offset, partition, round } of seen) {
    const readerKey = `${round} ${member} ${partition}`
    if (offset <= (last.get(readerKey) ?? -1))
      faults.add(`member ${member} read partition ${partition} out of order, or twice`)
    last.set(readerKey, offset)
  }
  return [...faults]
}

/** New group members resume from the committed offsets. */
function resumeFaults(second: readonly Seen[]): string[] {
  const again = second.filter(({ n }) => n < records / keys).length
  const fresh = new Set(second.filter(({ n }) => n === records / keys).map(({ key }) => key))
  const faults: string[] = []
  if (again > 0) faults.push(`${again} committed records were redelivered`)
  if (fresh.size !== keys) faults.push(`${fresh.size} of ${keys} new records arrived`)
  return faults
}
