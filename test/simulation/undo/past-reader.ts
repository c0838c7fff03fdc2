// Opens the past at random positions, times and events, and compares it with what the brokers had then.

import type { AsOf } from '../../../broker/core/undo-admin.ts'
import { check, checkEqual } from '../service/checks.ts'
import { ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { type Past, type PastSelection, readPast } from './past-client.ts'
import type { ObservedMoment, PastStates } from './past-states.ts'
import type { WindowOperator } from './window-operator.ts'

export class PastReader {
  /** Each past that was read. Their records can be checked only once the writers have ended. */
  readonly pasts: Past[] = []
  /** Whether erasure or an operator may cut the history inside the window. */
  mayBeCut = true
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient
  private readonly states: PastStates
  private readonly window: WindowOperator

  constructor(cluster: ServiceCluster, states: PastStates, window: WindowOperator) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster)
    this.states = states
    this.window = window
  }

  /** Prefers the oldest moments that the window covers, which a wrong trim would lose first. */
  async openPosition(): Promise<Past | undefined> {
    const { entries, hashes } = this.states
    const covered = entries.filter(each => this.window.covers(each))
    const choices = [
      entries,
      entries.slice(-100),
      covered,
      covered.slice(0, 5),
      covered.slice(0, 5),
    ]
    const moment = this.cluster.rng.pick(
      this.cluster.rng.pick(choices.filter(each => each.length > 0)),
    )
    const { position } = moment
    const past = await this.open({ asOf: { position } }, moment)
    if (past === undefined) return undefined
    checkEqual(`the state hash at position ${position}`, past.hash, hashes.get(position))
    return past
  }

  /** The past must end just before the first command that is later. */
  async openTime(): Promise<void> {
    const { cluster, states, window } = this
    const time = Math.floor(cluster.rng.pick(states.entries.slice(-300)).time - cluster.rng.int(3))
    // A broker whose clock is behind takes that time for the future.
    const rejections = window.skewMs > 0 ? ['INVALID_REQUEST'] : []
    const outcome = await readPast(cluster, { asOf: { time } }, rejections)
    if (outcome.kind === 'interrupted') return
    const next = states.entries.find(each => each.time > time)
    if (outcome.kind === 'unavailable') {
      const last = states.entries.findLast(each => each.time < time - 1000)
      if (window.skewMs === 0 && last !== undefined) this.checkUnavailable(last, outcome)
      return
    }
    const { past } = outcome
    const moment = states.at(past.position, past.opened.index)
    if (moment === undefined) return
    this.compare(past, moment, { time })
    if (window.skewMs > 0) return
    check(moment.time > time, `the past as of ${time} lacks the entry of ${moment.time}`)
    check(
      next === undefined || next.position >= past.position,
      `the past as of ${time} has the entry of ${next?.time}`,
    )
  }

  /** Opens the moment before a listed event. */
  async openEvent(): Promise<void> {
    const { client, cluster } = this
    const { events } = await client.read('describeHistory', { limit: 4 })
    if (events.length === 0) return
    const { id, kind, position, topics = [] } = cluster.rng.pick(events)
    const { broker } = await cluster.pick()
    const index = broker.undo.events.find(each => each.id === id)?.index
    const moment = index === undefined ? undefined : this.states.at(position, index)
    if (moment === undefined) return
    const selection = kind === 'deleteTopic' && { topics: topics.map(({ name }) => name) }
    const past = await this.open({ asOf: { event: id }, ...selection }, moment)
    if (past !== undefined) cluster.count(`opened the past before ${kind}`)
  }

  private async open(selection: PastSelection, moment: ObservedMoment): Promise<Past | undefined> {
    const outcome = await readPast(this.cluster, selection)
    if (outcome.kind === 'unavailable') this.checkUnavailable(moment, outcome)
    if (outcome.kind !== 'read') return undefined
    this.compare(outcome.past, moment, selection.asOf)
    return outcome.past
  }

  private checkUnavailable(
    moment: ObservedMoment,
    { node, message }: Awaited<ReturnType<typeof readPast>> & { kind: 'unavailable' },
  ): void {
    this.window.checkUnavailable(moment, node, message, this.mayBeCut)
  }

  private compare(past: Past, { position, index, state }: ObservedMoment, asOf: AsOf): void {
    const name = `the past as of ${JSON.stringify(asOf)}`
    checkEqual(`the moment of ${name}`, [past.position, past.opened.index], [position, index])
    checkEqual(name, past.state, state)
    this.pasts.push(past)
    const { count, machines } = this.cluster
    const { trimPoint = 0, chain } = machines.newestLog() ?? {}
    count(`compared the past by ${Object.keys(asOf).join()}${trimPoint > 0 ? ' after a trim' : ''}`)
    const segments = chain?.segments.filter(({ start }) => start < position) ?? []
    if (segments.some(({ spec }) => spec.startsWith('blocks:'))) count('compared a tiered past')
    if (segments.some(({ isTrimmed }) => isTrimmed))
      count('compared the past after a deleted segment')
    if (index > 0) count('compared the past inside an entry')
    const partitions = state.topics.flatMap(topic => topic.partitions)
    if (partitions.some(({ stable, next }) => stable < next))
      count('a transaction was open in the past')
  }
}
