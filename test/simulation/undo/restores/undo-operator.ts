// Makes a mistake, finds its event in the history, and runs the restore that is listed for it. A restore may fail only
// if the window did not cover the mistake when it started, or if erasure has cut the history.

import { LogloomError } from '../../../../wire/errors.ts'
import type { ListedEvent, RestoreSelection } from '../../../../wire/responses/history.ts'
import type { RestoreDescription } from '../../../../wire/responses/restores.ts'
import { machineOf } from '../../keyed-client.ts'
import { check, checkEqual } from '../../service/checks.ts'
import { ServiceClient } from '../../service/service-client.ts'
import type { ServiceCluster } from '../../service/service-cluster.ts'
import type { WindowOperator } from '../window-operator.ts'
import type { RestoreFaults } from './restore-faults.ts'
import type { Interval } from './topic-model.ts'

type Filter = { readonly topic: string } | { readonly group: string }

export interface Mistake extends Interval {
  readonly name: string
  readonly filter: Filter
  readonly event: ListedEvent
}

export class UndoOperator {
  /** Its requests never take effect after later ones. */
  readonly client: ServiceClient
  private readonly cluster: ServiceCluster
  private readonly window: WindowOperator
  private readonly faults: RestoreFaults

  constructor(cluster: ServiceCluster, window: WindowOperator, faults: RestoreFaults) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster, { waitsForOutcome: true })
    this.window = window
    this.faults = faults
  }

  /** If `act` causes several events, the first one stands for the mistake. */
  async make(name: string, filter: Filter, act: () => Promise<unknown>): Promise<Mistake> {
    const { clock, count } = this.cluster
    const [last] = await this.list(filter)
    const from = clock.now()
    await act()
    const to = clock.now()
    const event = (await this.list(filter)).findLast(({ id }) => id > (last?.id ?? 0))
    check(event !== undefined, `the history lacks the ${name} of ${JSON.stringify(filter)}`)
    count(`mistake: ${name}`)
    return { name, filter, event, from, to }
  }

  /** The mistake is noticed soon, or just when the log is about to lose it. */
  async notice({ event }: Mistake): Promise<void> {
    const { clock, rng } = this.cluster
    await (rng.chance(0.25) ? this.faults.untilTrim(event.position) : clock.latency(1500))
  }

  /** @returns false if it was too late */
  async undo(mistake: Mistake): Promise<boolean> {
    const { count, rng } = this.cluster
    for (let hasEnded = false; ; ) {
      const { isUndone, restore, obstacle = '' } = await this.find(mistake)
      if (isUndone) break
      const subject = `the ${mistake.name} of ${JSON.stringify(mistake.filter)}`
      check(!hasEnded, `${subject} is not listed as undone`)
      check(restore?.rename === undefined, `${subject} can only be copied`)
      if (restore === undefined) await this.checkLate(mistake, this.covers(mistake), obstacle)
      const result = restore && (await this.run(mistake, restore, rng.chance(0.2)))
      // The response to an earlier request may have been lost.
      if (result === undefined && !(await this.find(mistake)).isUndone) {
        count(`too late: ${mistake.name}`)
        return false
      }
      hasEnded = result?.outcome !== 'cancelled'
    }
    count(`undone: ${mistake.name}`)
    return true
  }

  /** Sometimes runs the restore of a mistake that is undone. */
  async repeat(mistake: Mistake): Promise<void> {
    const { count, rng } = this.cluster
    const result = rng.chance(0.3) ? await this.run(mistake, {}, false) : undefined
    if (result === undefined) return
    checkEqual(`a second undo of the ${mistake.name}`, result.outcome, 'already restored')
    count('repeated an undo')
  }

  /** @returns the restore once it has ended; undefined if it was too late */
  async run(
    mistake: Mistake,
    selection: RestoreSelection,
    cancels: boolean,
  ): Promise<RestoreDescription | undefined> {
    const { client } = this
    const { clock, count, rng } = this.cluster
    const request = { ...selection, asOf: { event: mistake.event.id } }
    const started = await client
      .writeOrThrow('startRestore', request, ['HISTORY_UNAVAILABLE'])
      .catch((error: unknown) => (error instanceof LogloomError ? error : Promise.reject(error)))
    const wasCovered = this.covers(mistake)
    if (started instanceof LogloomError)
      return void (await this.checkLate(mistake, wasCovered, started.message))
    let { restore } = started
    const restoreId = restore.id
    if (cancels) {
      await clock.latency(rng.pick([20, 200, 700]))
      ;({ restore } = await client.write('cancelRestore', { restoreId }))
    }
    while (restore.outcome === 'running') {
      const { restores } = await client.read('listRestores', { restoreId, waitMs: 500 })
      restore = restores[0] as RestoreDescription
    }
    count(`restore ${restore.outcome}`)
    if (restore.outcome !== 'failed') return restore
    const { code, message = '' } = restore.error ?? {}
    check(code === 'HISTORY_UNAVAILABLE', `the undo of the ${mistake.name}: ${code} ${message}`)
    return void (await this.checkLate(mistake, wasCovered, message))
  }

  private covers({ from }: Mistake): boolean {
    this.window.observeClocks()
    return this.window.covers({ appliedAt: from })
  }

  private async checkLate(mistake: Mistake, wasCovered: boolean, message: string): Promise<void> {
    const { cluster } = this
    if (!wasCovered) return cluster.count('unavailable outside the window')
    await this.client.read('describeHistory')
    const { all, settings } = machineOf((await this.client.connect()).node.broker).undo.points
    check(
      settings.cutAt > 0 && all.every(({ position }) => position > mistake.event.position),
      `the ${mistake.name} cannot be undone (${message}), although it is inside the window`,
    )
    cluster.count('unavailable after a cut')
  }

  private async find({ event, filter }: Mistake): Promise<ListedEvent> {
    return (await this.list(filter)).find(({ id }) => id === event.id) as ListedEvent
  }

  private async list(filter: Filter): Promise<readonly ListedEvent[]> {
    return (await this.client.read('describeHistory', { ...filter })).events
  }
}
