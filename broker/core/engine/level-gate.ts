// Rejects new command types until their feature level is finalized, and finalizes levels (state/feature-level.ts).
//
// A member that is down blocks finalization, because it may restart with the previous release.

import { backendOf, type SpecProperties } from '../../../loglets/durability.ts'
import type { LogletRegistry } from '../../../loglets/registry.ts'
import { isAuto, parseSpec } from '../../../loglets/spec.ts'
import { type Finding, finding } from '../host/health.ts'
import { atLevel, levelOf, withoutEvent, withoutLeaderEpochs } from '../state/command-levels.ts'
import type { Command } from '../state/commands.ts'
import {
  backendsLevel,
  baseLevel,
  featureLevel,
  historyLevel,
  integrityLevel,
  lowestLevel,
  type NodeLevel,
  nodesBelow,
  notFinalized,
  scaleOutLevel,
  syncIntervalLevel,
  tooOld,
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

/** The level that a broker needs to open a loglet of this spec. */
function levelOfSpec(spec: string, { featureLevel = 0, unsyncedMs }: SpecProperties): number {
  if (isAuto(parseSpec(spec))) return Math.max(featureLevel, scaleOutLevel)
  if (backendOf(spec) !== undefined) return Math.max(featureLevel, backendsLevel)
  return Math.max(featureLevel, unsyncedMs > 0 ? syncIntervalLevel : 0)
}

export class LevelGate {
  private readonly options: LevelGateOptions
  private reportedLevel: number = baseLevel

  constructor(options: LevelGateOptions) {
    this.options = options
  }

  /** The finalized level. It never decreases. */
  get finalized(): number {
    return this.options.machine.level
  }

  /** Whether commands and formats of this level may be written. */
  has(level: number): boolean {
    return this.finalized >= level
  }

  /** @throws UNSUPPORTED_VERSION naming the nodes that must be upgraded first */
  require(feature: string, level: number): void {
    const error = this.findError(feature, level)
    if (error !== undefined) throw error
  }

  /** The error that {@link require} would throw. */
  findError(feature: string, level: number): Error | undefined {
    if (this.has(level)) return undefined
    // With `storage`, this broker registers its level shortly after it has started. It needs no upgrade.
    const others = this.others().filter(({ node }) => node !== this.options.node)
    return notFinalized(feature, level, this.finalized, others)
  }

  /** @throws UNSUPPORTED_VERSION if a member could not open a loglet of this spec; LogletSpecError */
  requireSpec(spec: string): void {
    const needed = levelOfSpec(spec, this.options.registry.properties(spec))
    const outdated = [...this.options.sessions()].filter(({ level }) => level < needed)
    if (needed > baseLevel) this.require(`the loglet ${spec}`, needed)
    else if (outdated.length > 0) throw tooOld(`the loglet ${spec}`, needed, outdated)
  }

  /** Returns the command in a form that all members can read. @throws UNSUPPORTED_VERSION if there is none */
  admit(proposed: Command): Command {
    // The hot path. Once the newest level is finalized, each member reads all forms of this command.
    if (proposed.type === 'produce' && this.has(featureLevel)) return proposed
    const own = proposed.type === 'publish' ? proposed.action : proposed
    if (own !== undefined && 'code' in own) {
      const { type, level } = this.options.machine.applications.specOf(own)
      this.require(type, level)
    }
    const noted = this.has(historyLevel) ? proposed : withoutEvent(proposed)
    const command = this.has(integrityLevel) ? noted : withoutLeaderEpochs(noted)
    const needed = levelOf(command)
    if (needed <= baseLevel) return atLevel(command, this.options.sessions())
    this.require(command.type, needed)
    return command
  }

  /** Returns the command that finalizes the highest level that all members support, or none if it is finalized. */
  finalizeCommands(): readonly Command[] {
    const level = lowestLevel(this.others())
    if (this.has(level)) return []
    // The entry that carries this command may already be stored in the new format.
    this.options.onLevel(level)
    return [{ type: 'finalizeLevel', level }]
  }

  /** The level that the log has, or that can be finalized now. */
  get reachable(): number {
    return Math.max(this.finalized, lowestLevel(this.others()))
  }

  /** Calls `onLevel` if the level has changed. Must be called after entries are applied. */
  reportLevel(): void {
    if (this.finalized === this.reportedLevel) return
    this.reportedLevel = this.finalized
    this.options.onLevel(this.reportedLevel)
  }

  /** For `health`. */
  findings(): readonly Finding[] {
    if (this.has(featureLevel)) return []
    // Nodes that are down are reported separately.
    const nodes = nodesBelow(
      featureLevel,
      this.others().filter(({ level }) => level > 0),
    )
    if (nodes.length === 0) return []
    return [
      finding(
        'UPGRADE_PENDING',
        `upgrade ${nodes.join(', ')} to enable feature level ${featureLevel}`,
      ),
    ]
  }

  private others(): readonly NodeLevel[] {
    return [...this.options.sessions(), ...this.options.members()]
  }
}
