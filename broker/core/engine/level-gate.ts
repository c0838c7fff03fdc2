// Rejects new commands until their feature level is finalized, and finalizes levels (state/feature-level.ts).
//
// A member that is down keeps the log at the minimum level, because it may restart with the previous release.

import type { LogletRegistry } from '../../../loglets/registry.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type Finding, finding } from '../host/health.ts'
import { levelOf } from '../state/command-levels.ts'
import type { Command } from '../state/commands.ts'
import {
  featureLevel,
  lowestLevel,
  minimumLevel,
  type NodeLevel,
  nodesBelow,
} from '../state/feature-level.ts'
import type { StateMachine } from '../state/state-machine.ts'

export interface LevelGateOptions {
  readonly machine: StateMachine
  readonly registry: LogletRegistry
  /** This broker's node. */
  readonly node: string
  /** Live sessions of the other brokers. */
  readonly sessions: () => Iterable<NodeLevel>
  /** See `BrokerOptions.members`. */
  readonly members: () => readonly NodeLevel[]
  /** See `BrokerOptions.onLevel`. */
  readonly onLevel: (level: number) => void
}

/** Interval at which a cluster checks whether a higher level can be finalized. */
export const finalizeCheckMs = 200

export class LevelGate {
  private readonly options: LevelGateOptions
  private reportedLevel = 0

  constructor(options: LevelGateOptions) {
    this.options = options
  }

  /** The finalized level. It never decreases. */
  get finalized(): number {
    return this.options.machine.level
  }

  /** Whether commands and formats of this level may be written. */
  has(level: number): boolean {
    return level <= minimumLevel || level <= this.finalized
  }

  /** @throws UNSUPPORTED_VERSION naming the nodes that must be upgraded first */
  require(feature: string, level: number): void {
    if (this.has(level)) return
    const { finalized } = this
    // With `storage`, this broker registers its level shortly after it has started. It needs no upgrade.
    const nodes = nodesBelow(level, this.others()).filter(node => node !== this.options.node)
    const remedy = nodes.length === 0 ? 'retry in a moment' : `start or upgrade ${nodes.join(', ')}`
    throw new LogloomError(
      'UNSUPPORTED_VERSION',
      `${feature} needs feature level ${level}, but the cluster is at level ${finalized}: ${remedy}`,
      { limit: finalized, actual: level, nodes },
      nodes.length === 0 ? { retriable: true, hint: 'retry: the level is being finalized' } : {},
    )
  }

  /** @throws UNSUPPORTED_VERSION if a member could not open a loglet of this spec; LogletSpecError */
  requireSpec(spec: string): void {
    const { featureLevel: needed = minimumLevel } = this.options.registry.properties(spec)
    this.require(`the loglet ${spec}`, needed)
  }

  /** @throws UNSUPPORTED_VERSION if a member could not read the command */
  requireCommand(command: Command): void {
    if (this.finalized === featureLevel) return
    const own = command.type === 'publish' ? command.action : command
    if (own !== undefined && 'code' in own) {
      const { type, level = minimumLevel } = this.options.machine.applications.specOf(own)
      this.require(type, level)
    }
    this.require(command.type, levelOf(command))
  }

  /** Returns the command that finalizes the highest level that all members support, or none if it is finalized. */
  finalizeCommands(): readonly Command[] {
    // No node can roll back to a release that has never run on this log.
    const isNew = this.options.machine.applied === 0
    const level = Math.max(minimumLevel, lowestLevel(isNew ? this.running() : this.others()))
    if (level <= this.finalized) return []
    // The entry that carries this command may already be stored in the new format.
    this.options.onLevel(level)
    return [{ type: 'finalizeLevel', level }]
  }

  /** Calls `onLevel` if the level has changed. Must be called after entries are applied. */
  reportLevel(): void {
    if (this.finalized === this.reportedLevel) return
    this.reportedLevel = this.finalized
    this.options.onLevel(this.reportedLevel)
  }

  /** For `health`. Nodes that are down are reported separately. */
  findings(): readonly Finding[] {
    const nodes = this.has(featureLevel) ? [] : nodesBelow(featureLevel, this.running())
    if (nodes.length === 0) return []
    const text = `upgrade ${nodes.join(', ')} to enable feature level ${featureLevel}`
    return [finding('UPGRADE_PENDING', text)]
  }

  private others(): readonly NodeLevel[] {
    return [...this.options.sessions(), ...this.options.members()]
  }

  private running(): readonly NodeLevel[] {
    return this.others().filter(({ level }) => level > 0)
  }
}
