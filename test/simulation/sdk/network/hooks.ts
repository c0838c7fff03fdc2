// The workloads of the React hooks. No fault may become a hook's `error`, since only the user could clear it.

import {
  type RecordsResult,
  useRecords,
  useRows,
  useStatus,
  useStream,
} from '../../../../client/react/index.ts'
import { checkEqual } from '../../service/checks.ts'
import {
  describeRows,
  isSelected,
  selection,
  writeStream,
  writeTable,
  writeTopic,
} from './readers.ts'
import { digest, type Run, type Workload } from './run.ts'

export const hooks = {
  async useRecords(run) {
    const { values, written } = await writeTopic(run, run.rng.pick([1, 3]), 20)
    const result = run.page.render(() => useRecords('t', { last: 5 }))
    await written
    await untilShown(run, result, shown, digestAll(values.slice(-5)))
  },

  async 'filtered useRecords'(run) {
    const { values, written } = await writeTopic(run, run.rng.pick([1, 3]), 20)
    const result = run.page.render(() => useRecords('t', { ...selection, last: 3 }))
    await written
    await untilShown(run, result, shown, digestAll(values.filter(isSelected).slice(-3)))
  },

  async loadOlder(run) {
    const { values, written } = await writeTopic(run, run.rng.pick([1, 3]), 20)
    const result = run.page.render(() => useRecords('t', { last: 3 }))
    const loadOlder = (): void => result().loadOlder()
    const scroll = async (): Promise<void> => {
      await Promise.all([written, run.pace([1, 2, 3], loadOlder)])
      for (;;) await run.pace([1], loadOlder)
    }
    await Promise.race([scroll(), untilShown(run, result, shown, digestAll(values))])
  },

  async useRows(run) {
    const { rows, written } = await writeTable(run)
    const result = run.page.render(() => useRows('t'))
    await written
    await untilShown(run, result, each => describeRows(each.rows), rows())
  },

  async useStream(run) {
    const { values } = await writeStream(run)
    const result = run.page.render(() => useStream('s', { maxLength: 1e7 }))
    await untilShown(run, result, ({ state }) => state, 'ended')
    checkEqual('the text', digest(result().text), digest(values.join('')))
  },

  async useStatus(run) {
    run.start()
    const result = run.page.render(useStatus)
    await run.calm
    // An idle client notices a dead connection within two keepalive intervals.
    await run.page.simulation.sleep(60_000)
    checkEqual('the status', result().type, 'open')
  },
} satisfies Record<string, Workload>

const shown = ({ records }: RecordsResult<string>): string =>
  digestAll(records.map(({ value }) => value))

const digestAll = (values: readonly unknown[]): string => values.map(digest).join()

/** Waits until `describe` gives `expected` for the hook's result. */
function untilShown<T extends { readonly error: unknown }>(
  run: Run,
  result: () => T,
  describe: (result: T) => unknown,
  expected: unknown,
): Promise<void> {
  let checked: T | undefined
  return run.until(() => {
    if (result() === checked) return false
    checked = result()
    checkEqual('the error', checked.error, undefined)
    return describe(checked) === expected
  })
}
