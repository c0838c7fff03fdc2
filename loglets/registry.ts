// Turns specs into loglets: finds the provider of each leaf and composes `striped` over them (architecture.md 4.4, 4.1
// rules 7 and 8).
//
// Leaves of a striped loglet have the ids `<id>.<i>`, or `<id>.<i>.<j>` when nested. An id is added to the chain only
// after every leaf exists, so a crash during `create` leaves an orphan, never a partial segment.

import type { Chain, LogletSource } from './chain.ts'
import {
  type Inspection,
  type Loglet,
  LogletExistsError,
  type LogletParams,
  type LogletProvider,
  LogletSpecError,
  type PlaceRequest,
  type Scope,
  type StoredBlock,
} from './contract.ts'
import { combineProperties, type SpecProperties } from './durability.ts'
import {
  formatSpec,
  isAuto,
  isStriped,
  type LeafSpec,
  type LogletSpec,
  leafKindOf,
  leafOf,
  leavesOf,
  parseSpec,
  redactSpec,
  type StripedSpec,
  stripesMax,
  withLeaves,
} from './spec.ts'
import { combineInspections } from './striped/inspect-stripes.ts'
import { StripeMap } from './striped/stripe-map.ts'
import { StripedLoglet, type StripedPorts } from './striped/striped-loglet.ts'

const scopes: readonly Scope[] = ['process', 'node', 'cluster']

/** True when `scope` reaches every process that `needed` reaches. */
function covers(scope: Scope, needed: Scope): boolean {
  return scopes.indexOf(scope) >= scopes.indexOf(needed)
}

/** One placement string per leaf, in leaf order. */
export type Placement = readonly string[]

/** The chain refers to a kind that has no provider in this process. */
export class MissingProviderError extends LogletSpecError {}

export class LogletRegistry {
  private readonly providers: ReadonlyMap<string, LogletProvider>
  private readonly unavailable: Readonly<Record<string, string>>

  /** `unavailable` maps kinds that exist, but that this log cannot use, to the reason. */
  constructor(
    providers: readonly LogletProvider[],
    unavailable: Readonly<Record<string, string>> = {},
  ) {
    this.unavailable = unavailable
    this.providers = new Map(providers.map(p => [p.kind, p]))
    if (this.providers.size !== providers.length)
      throw new LogletSpecError('two providers have the same kind')
  }

  /** The kinds that a spec may use, sorted. */
  get kinds(): readonly string[] {
    return [...this.providers.keys(), 'striped'].sort()
  }

  /**
   * `needed` is the scope that spans all processes that use the log.
   * @throws {LogletSpecError} before anything is created or sealed
   */
  validate(specText: string, needed: Scope = 'process'): void {
    this.validated(specText)
    const specScope = this.scope(specText)
    if (!covers(specScope, needed))
      throw new LogletSpecError(
        `${specText} is local to one ${specScope}, but this log spans a ${needed}: choose a loglet with that scope`,
      )
  }

  /** Whether the spec's kind has a provider, or a reason why this log cannot use it. */
  knows(specText: string): boolean {
    const kind = leafKindOf(specText)
    return this.providers.has(kind) || Object.hasOwn(this.unavailable, kind)
  }

  /** Loglets that only await their deletion are not needed. @throws {MissingProviderError} naming each kind */
  requireProviders({ segments, checkpoints = [] }: Pick<Chain, 'segments' | 'checkpoints'>): void {
    const missing = [...segments, ...checkpoints].filter(({ spec }) => !this.knows(spec))
    const needs = [...new Set(missing.map(({ spec }) => leafKindOf(spec)))].map(kind => {
      const [first, ...others] = segments.filter(({ spec }) => leafKindOf(spec) === kind)
      const user = first ? `segment ${first.index} (${redactSpec(first.spec)})` : 'its checkpoints'
      return `"${kind}" for ${user}${others.length > 0 ? ` and ${others.length} more` : ''}`
    })
    if (needs.length > 0) {
      throw new MissingProviderError(
        `the log needs a loglet provider that is not loaded: ${needs.join('; ')}`,
      )
    }
  }

  /** The scope of the spec's leaves. */
  scope(specText: string): Scope {
    return this.providerOf(leafOf(parseSpec(specText))).scope
  }

  /** True if a process restart loses some or all of the content. */
  volatile(specText: string): boolean {
    // Fast path: this is called for each segment of a log, and there may be thousands.
    const known = this.providers.get(leafKindOf(specText))
    return (known ?? this.providerOf(leafOf(parseSpec(specText)))).volatile
  }

  /** The properties of the whole loglet; the defaults for an unknown kind. @throws {LogletSpecError} */
  properties(specText: string, placement: Placement = []): SpecProperties {
    const spec = parseSpec(specText)
    const leaf = leafOf(spec)
    const provider = this.providers.has(leaf.kind) ? this.providerOf(leaf) : undefined
    const leaves = Array.from(
      { length: placement.length || leavesOf(spec) },
      (_, i) => provider?.properties?.(paramsOf(leaf, placement.slice(i))) ?? {},
    )
    return combineProperties(leaf, provider?.volatile === true, leaves)
  }

  /**
   * Chooses the nodes for each leaf of a new loglet; undefined for kinds without placement.
   * @throws {LogletError} if too few nodes are available
   */
  place(specText: string): Placement | undefined {
    return this.placeAt(specText, undefined)
  }

  /** Like `place`, with the preferred node for the first sequencer, and the index of the segment that it opens. */
  placeAt(specText: string, sequencer: string | undefined, opens?: number): Placement | undefined {
    const spec = this.validated(specText)
    const [provider, params] = this.resolve(specText)
    if (provider.place === undefined) return undefined
    const leaves = this.leaves(specText)
    const servers = serversOf(spec)
    const stripeOf = leaves > 1 && isStriped(spec) && !isStriped(spec.inner) ? opens : undefined
    const placement = Array.from(
      { length: leaves },
      (_, leaf) => provider.place?.(params, { leaf, leaves, servers, sequencer, stripeOf }) ?? '',
    )
    return placement.every(text => text === '') ? undefined : placement
  }

  /** How many leaves a loglet would have if it were created now. */
  leaves(specText: string): number {
    const spec = this.validated(specText)
    if (!isAuto(spec)) return leavesOf(spec)
    const leaf = leafOf(spec)
    const width = this.providerOf(leaf).width?.(paramsOf(leaf)) ?? 1
    // With a width of 0, `place` reports what is missing.
    return Math.min(Math.max(width, 1), stripesMax)
  }

  /** Checks that this process can use the spec's storage backend; see {@link LogletProvider.prove}. */
  async prove(specText: string): Promise<void> {
    const [provider, params] = this.resolve(specText)
    await provider.prove?.(params)
  }

  /** See {@link LogletProvider.list}; empty for a provider that cannot list. */
  async list(specText: string): Promise<readonly string[]> {
    const [provider, params] = this.resolve(specText)
    return (await provider.list?.(params)) ?? []
  }

  canInspect(specText: string): boolean {
    return this.providers.get(leafKindOf(specText))?.inspect !== undefined
  }

  /** See {@link InspectableProvider.inspect}; undefined for a provider that lacks it. */
  async inspect(
    source: LogletSource,
    written: number,
    signal?: AbortSignal,
  ): Promise<Inspection | undefined> {
    if (!this.canInspect(source.spec)) return undefined
    const whole = withLeaves(this.validated(source.spec), source.placement?.length)
    const [provider, params] = this.resolve(source.spec)
    const visit = async (id: string, spec: LogletSpec, below: number): Promise<Inspection> => {
      if (!isStriped(spec))
        return (await provider.inspect?.(id, params, below, signal)) as Inspection
      const stripes = stripeIds(id, spec.stripes).map((stripe, i) =>
        visit(stripe, spec.inner, new StripeMap(spec.stripes).localBelow(i, below)),
      )
      return combineInspections(await Promise.all(stripes))
    }
    return visit(source.id, whole, written)
  }

  /** See {@link InspectableProvider.markSuccessor}. The first leaf has the marker. */
  async markSuccessor(
    { id, spec, placement = [] }: LogletSource,
    successor: string,
  ): Promise<void> {
    const [leaf, [leafId = id]] = [leafOf(parseSpec(spec)), leafIdsOf(id, spec, placement)]
    await this.providerOf(leaf).markSuccessor?.(leafId, paramsOf(leaf), successor)
  }

  async readSuccessor({ id, spec, placement = [] }: LogletSource): Promise<string | undefined> {
    const [leaf, [leafId = id]] = [leafOf(parseSpec(spec)), leafIdsOf(id, spec, placement)]
    return this.providerOf(leaf).readSuccessor?.(leafId, paramsOf(leaf))
  }

  /** See {@link InspectableProvider.readLastBlock}. The loglet MUST NOT be striped. */
  async readLastBlock({ id, spec }: LogletSource): Promise<StoredBlock | undefined> {
    const [provider, params] = this.resolve(spec)
    return provider.readLastBlock?.(id, params)
  }

  /** See {@link InspectableProvider.fence}. */
  async fence({ id, spec, placement = [] }: LogletSource): Promise<void> {
    const [provider, params] = this.resolve(spec)
    for (const leafId of leafIdsOf(id, spec, placement)) await provider.fence?.(leafId, params)
  }

  /** Creates every leaf, then opens the whole loglet. If a leaf fails, the others are removed. */
  create(
    id: string,
    specText: string,
    ports?: StripedPorts,
    placement?: Placement,
  ): Promise<Loglet> {
    const spec = withLeaves(this.validated(specText), placement?.length)
    return this.createTree(id, spec, ports, placement)
  }

  /** @throws {LogletLostError} when a leaf is absent */
  open(id: string, specText: string, ports?: StripedPorts, placement?: Placement): Promise<Loglet> {
    const spec = withLeaves(this.validated(specText), placement?.length)
    return this.openTree(id, spec, ports, placement)
  }

  /** Like {@link open}, for the leaf of a spec. Reads bypass local caches. */
  openUncached(id: string, specText: string, placement?: Placement): Promise<Loglet> {
    const leaf = leafOf(this.validated(specText))
    return this.providerOf(leaf).open(id, { ...paramsOf(leaf, placement), isUncached: true })
  }

  /** Deletes every leaf. Idempotent; the loglet must be closed. */
  async remove(id: string, specText: string, placement?: Placement): Promise<void> {
    await this.removeTree(id, withLeaves(parseSpec(specText), placement?.length), placement)
  }

  private resolve(specText: string): readonly [LogletProvider, LogletParams] {
    const leaf = leafOf(this.validated(specText))
    return [this.providerOf(leaf), paramsOf(leaf)]
  }

  private validated(specText: string): LogletSpec {
    const spec = parseSpec(specText)
    this.validateTree(spec)
    return spec
  }

  private validateTree(spec: LogletSpec): void {
    if (!isStriped(spec)) {
      this.providerOf(spec).validate(paramsOf(spec))
      return
    }
    const provider = this.providerOf(leafOf(spec))
    if (isAuto(spec) && provider.width === undefined)
      throw new LogletSpecError(
        `striped:auto has no disks or nodes to count for ${provider.kind}: ` +
          `write striped:N:${formatSpec(spec.inner)} with a number`,
      )
    const placed = provider.place !== undefined && provider.scope === 'cluster'
    for (const [key, value] of Object.entries(spec.options)) {
      if (key !== 'servers' || !placed)
        throw new LogletSpecError(
          `striped has no option ${key} here: write striped:${spec.stripes}:SPEC`,
        )
      if (value !== 'shared' && value !== 'disjoint')
        throw new LogletSpecError(`servers=${value}: use servers=shared or servers=disjoint`)
    }
    this.validateTree(spec.inner)
  }

  private providerOf(leaf: LeafSpec): LogletProvider {
    const provider = this.providers.get(leaf.kind)
    const isAddressed = leaf.address !== undefined
    if (provider !== undefined && isAddressed === (provider.addressed ?? false)) return provider
    if (provider?.addressed === true)
      throw new LogletSpecError(
        `${leaf.kind} needs an address: write ${leaf.kind}://ADDRESS, see docs/operate/backends.md`,
      )
    const name = isAddressed ? `${leaf.kind}://` : leaf.kind
    const [first = 'SPEC'] = [...this.providers.keys()]
    const remedy = `use ${this.choices().join(', ')}, for example striped:2:${first}`
    const reason = isAddressed ? undefined : this.unavailable[leaf.kind]
    throw new LogletSpecError(
      reason === undefined
        ? `there is no loglet "${name}" in this version: ${remedy}; or add its module to logletModules`
        : `"${name}" is not available for this log: ${reason}; ${remedy}`,
    )
  }

  /** The kinds to suggest in an error message, addressed kinds last. */
  private choices(): readonly string[] {
    const isAddressed = (kind: string): boolean => this.providers.get(kind)?.addressed === true
    return [
      ...this.kinds.filter(kind => !isAddressed(kind)),
      ...this.kinds.filter(isAddressed).map(kind => `${kind}://…`),
    ]
  }

  private async createTree(
    id: string,
    spec: LogletSpec,
    ports?: StripedPorts,
    placement?: Placement,
  ): Promise<Loglet> {
    if (!isStriped(spec)) return this.providerOf(spec).create(id, paramsOf(spec, placement))
    const created = await Promise.allSettled(
      stripeIds(id, spec.stripes).map((stripe, i) =>
        this.createTree(stripe, spec.inner, ports, stripePlacement(placement, spec, i)),
      ),
    )
    const loglets = fulfilled(created)
    if (loglets.length === created.length) return this.stripe(loglets, ports)
    await Promise.allSettled(loglets.map(loglet => loglet.close()))
    const failure = firstRejection(created)
    // An existing id belongs to another loglet, whose leaves must not be deleted.
    if (!(failure instanceof LogletExistsError))
      await Promise.allSettled([this.removeTree(id, spec, placement)])
    throw failure
  }

  private async openTree(
    id: string,
    spec: LogletSpec,
    ports?: StripedPorts,
    placement?: Placement,
  ): Promise<Loglet> {
    if (!isStriped(spec)) return this.providerOf(spec).open(id, paramsOf(spec, placement))
    const opened = await Promise.allSettled(
      stripeIds(id, spec.stripes).map((stripe, i) =>
        this.openTree(stripe, spec.inner, ports, stripePlacement(placement, spec, i)),
      ),
    )
    const loglets = fulfilled(opened)
    if (loglets.length === opened.length) return this.stripe(loglets, ports)
    await Promise.allSettled(loglets.map(loglet => loglet.close()))
    throw firstRejection(opened)
  }

  private async stripe(loglets: readonly Loglet[], ports?: StripedPorts): Promise<Loglet> {
    try {
      return await StripedLoglet.over(loglets, ports)
    } catch (error) {
      await Promise.allSettled(loglets.map(loglet => loglet.close()))
      throw error
    }
  }

  private async removeTree(id: string, spec: LogletSpec, placement?: Placement): Promise<void> {
    if (!isStriped(spec)) {
      await this.providerOf(spec).remove(id, paramsOf(spec, placement))
      return
    }
    const removed = await Promise.allSettled(
      stripeIds(id, spec.stripes).map((stripe, i) =>
        this.removeTree(stripe, spec.inner, stripePlacement(placement, spec, i)),
      ),
    )
    if (removed.some(r => r.status === 'rejected')) throw firstRejection(removed)
  }
}

function paramsOf({ kind, options, address }: LeafSpec, placement?: Placement): LogletParams {
  const [first] = placement ?? []
  return {
    kind,
    options,
    ...(address === undefined ? {} : { address }),
    ...(first === undefined ? {} : { placement: first }),
  }
}

/** The placements of the leaves below stripe `i`. */
function stripePlacement(
  placement: Placement | undefined,
  { inner }: StripedSpec,
  i: number,
): Placement | undefined {
  const leaves = leavesOf(inner)
  return placement?.slice(i * leaves, (i + 1) * leaves)
}

/** The outermost `servers` option applies; by default stripes share their servers. */
export function serversOf(spec: LogletSpec): PlaceRequest['servers'] {
  if (isAuto(spec)) return 'rotating'
  if (!isStriped(spec)) return 'shared'
  const { servers } = spec.options
  return servers === 'shared' || servers === 'disjoint' ? servers : serversOf(spec.inner)
}

/** The id of the whole loglet that a leaf belongs to. */
export function segmentIdOf(leafId: string): string {
  return leafId.split('.')[0] as string
}

/** The index of the segment that a loglet or leaf was created for; NaN if its id has none. */
export function segmentIndexOf(id: string): number {
  return Number(/^(\d+)-/.exec(id)?.[1])
}

/** The ids of a loglet's leaves, in the order of its placement. */
export function leafIdsOf(id: string, specText: string, placement: Placement): readonly string[] {
  const idsOf = (at: string, spec: LogletSpec): readonly string[] =>
    isStriped(spec)
      ? stripeIds(at, spec.stripes).flatMap(stripe => idsOf(stripe, spec.inner))
      : [at]
  return idsOf(id, withLeaves(parseSpec(specText), placement.length))
}

function stripeIds(id: string, stripes: number): readonly string[] {
  return Array.from({ length: stripes }, (_, i) => `${id}.${i}`)
}

function fulfilled<T>(results: readonly PromiseSettledResult<T>[]): readonly T[] {
  return results.flatMap(r => (r.status === 'fulfilled' ? [r.value] : []))
}

function firstRejection(results: readonly PromiseSettledResult<unknown>[]): unknown {
  return results.find(r => r.status === 'rejected')?.reason
}
