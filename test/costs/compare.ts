// Compares the costs of two builds, and decides which of them have grown too much.

/** One figure of a build. */
export interface Cost {
  /** Includes the unit. */
  readonly name: string
  readonly total: number
  /** Each source file's part of the total, if that is known. */
  readonly byFile?: ReadonlyMap<string, number>
}

export interface Comparison {
  /** A header, and a line for each cost. */
  readonly table: readonly string[]
  /** Empty unless a cost has grown too much. At most six lines name the worst cost, and its files that grew most. */
  readonly failures: readonly string[]
}

const growthPercentMax = 10
const listedFilesMax = 5

/** @throws if `before` lacks a cost of `after`, or a total is not positive, which means that nothing was measured */
export function compareCosts(
  release: string,
  before: readonly Cost[],
  after: readonly Cost[],
): Comparison {
  const nameWidth = Math.max(...after.map(({ name }) => name.length))
  const row = (name: string, ...cells: readonly string[]): string =>
    name.padEnd(nameWidth) + cells.map(cell => cell.padStart(10)).join('')
  const table = [row('cost', release, 'now', 'change')]
  const failed: { readonly percent: number; readonly base: Cost; readonly cost: Cost }[] = []
  for (const cost of after) {
    const base = before.find(({ name }) => name === cost.name)
    if (base === undefined || !(base.total > 0 && cost.total > 0)) {
      throw new Error(`"${cost.name}" was not measured in both builds`)
    }
    const percent = (100 * (cost.total - base.total)) / base.total
    const change = `${percent < 0 ? '' : '+'}${percent.toFixed(1)}%`
    const line = row(cost.name, base.total.toFixed(1), cost.total.toFixed(1), change)
    table.push(percent > growthPercentMax ? `${line}  FAILED` : line)
    if (percent > growthPercentMax) failed.push({ percent, base, cost })
  }
  const [worst] = failed.sort((a, b) => b.percent - a.percent)
  if (worst === undefined) return { table, failures: [] }
  const summary = `FAILED: the limit is +${growthPercentMax}%. The largest growth is in "${worst.cost.name}".`
  return { table, failures: [summary, ...listGrownFiles(worst.base, worst.cost)] }
}

/** The `latest` costs, each replaced by the `earlier` one of the same name if that is lower. */
export function keepLower(latest: readonly Cost[], earlier: readonly Cost[]): readonly Cost[] {
  return latest.map(
    cost => earlier.find(({ name, total }) => name === cost.name && total < cost.total) ?? cost,
  )
}

function listGrownFiles(base: Cost, { byFile = new Map() }: Cost): readonly string[] {
  return [...byFile]
    .map(([file, part]) => ({ file, growth: part - (base.byFile?.get(file) ?? 0) }))
    .filter(({ growth }) => growth > 0)
    .sort((a, b) => b.growth - a.growth)
    .slice(0, listedFilesMax)
    .map(({ file, growth }) => `  +${growth.toFixed(2)} ${file}`)
}
