// Tells whether two Paxos records belong to one sequence of decisions (docs/internals/design/membership.md). Pure.
//
//   instance   1     4         9
//   n1         |-a-|----b----|--c--|          a, b, c, d: the processes that proposed the records
//   n2, n3     |-a-|--b--|---d------->        n1's last record is not in their lineage
//
// Paxos decides one record per instance only while the voters keep their votes. After a rollback of a disk, two quorums
// can decide different ones. A process remembers its own decisions, so those records have different proposers.

export type Run = readonly [first: number, last: number, proposer: string]

export interface Lineage {
  /** The latest runs of consecutive records from one process, oldest first. */
  readonly runs: readonly Run[]
  /** The ranges of instances that forced recoveries have left out, both ends exclusive. */
  readonly skipped: readonly (readonly [after: number, before: number])[]
}

/** The latest record that a node knows to be decided. */
export interface HistoryHead {
  readonly instance: number
  /** `node/incarnation/counter` */
  readonly id: string
}

export interface History extends HistoryHead {
  /** Releases up to 0.23.0 drop it from the records that they propose. */
  readonly lineage?: Lineage | undefined
}

/** How many instances a forced recovery skips: more than the absent nodes can have decided. */
export const skippedInstances = 2 ** 32
const runsMax = 32
const skippedMax = 16

/** The lineage of the record `next`, which follows `before`. */
export function extendLineage(before: History, next: HistoryHead): Lineage {
  const { runs = [], skipped = [] } = before.lineage ?? {}
  const proposer = proposerOf(next)
  const [first = 0, last, by] = runs.at(-1) ?? []
  const extended: readonly Run[] =
    by === proposer && last === next.instance - 1
      ? [...runs.slice(0, -1), [first, next.instance, proposer]]
      : [...runs, [next.instance, next.instance, proposer]]
  const gap = next.instance > before.instance + 1 ? [[before.instance, next.instance] as const] : []
  return { runs: extended.slice(-runsMax), skipped: [...skipped, ...gap].slice(-skippedMax) }
}

/** Whether `history` proves that it did not pass through `head`. It proves nothing about a later or very old one. */
export function contradicts(history: History, head: HistoryHead): boolean {
  const { instance } = head
  if (instance === history.instance) return head.id !== history.id
  const run = history.lineage?.runs.find(([first, last]) => first <= instance && instance <= last)
  return run === undefined ? isSkipped(history, head) : run[2] !== proposerOf(head)
}

/** Whether a forced recovery has given up the record. */
export function isSkipped({ lineage }: History, { instance }: HistoryHead): boolean {
  return lineage?.skipped.some(([after, before]) => after < instance && instance < before) === true
}

export function haveDiverged(a: History, b: History): boolean {
  return contradicts(a, b) || contradicts(b, a)
}

function proposerOf({ id }: HistoryHead): string {
  return id.slice(0, id.lastIndexOf('/'))
}
