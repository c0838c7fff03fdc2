// A cluster under load as its operator sees it: machines, commands with exit codes, and health. The simulation and the
// chaos test implement it.

import type { Rng } from '../../simulation/world.ts'

/** A command resolves with whether it exited with 0. `via` is the node that it is sent to. */
export interface Commands {
  add(via: string, node: string): Promise<boolean>
  /** `logloom cluster remove`. */
  remove(via: string, node: string): Promise<boolean>
  /** The `removeNode` request without a drain, as older clients send it. */
  removeAtOnce(via: string, node: string): Promise<boolean>
  cancel(via: string, node: string): Promise<boolean>
  /** Undefined if the command fails. */
  isMember(via: string, node: string): Promise<boolean | undefined>
  switchLog(via: string, spec: string): Promise<boolean>
  moveLog(via: string, spec: string): Promise<boolean>
  /** Trims as far as possible without `--force`. */
  trimLog(via: string): Promise<boolean>
  /** Produces to the topic until the log is full. */
  fillLog(via: string, topic: string): Promise<boolean>
  deleteTopic(via: string, topic: string): Promise<boolean>
}

export interface Deployment {
  readonly rng: Rng
  readonly clock: { now(): number; sleep(ms: number): Promise<void> }
  readonly commands: Commands
  /** The specs that the log is switched between. */
  readonly specs: readonly string[]
  /** Records what the operator does. */
  count(event: string): void
  /** Empty if the node's health is `ok`. */
  problems(node: string): Promise<readonly string[]>
  /** Starts the process, without waiting for it. A node with an empty disk gets `peers` as its configuration. */
  start(node: string, peers: readonly string[]): void
  stop(node: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void>
  /** Empties the disk of a stopped node. */
  wipe(node: string): Promise<void>
  /** Has another program take the free space of the node's disk. Returns a function that frees it. */
  fillDisk(node: string): Promise<() => Promise<void>>
  /** Cuts a node off from its peers for a while, and checks that its clients continue elsewhere. */
  isolate?(node: string): Promise<void>
  /** Reboots machines, leaves them off, or sets their clocks wrong and right again. */
  changeClocks?(): Promise<void>
  /** Runs the oracle; see disk-oracle.ts. */
  checkDisks(nodes: readonly string[]): Promise<void>
}
