// Compares the responses of two brokers, and classifies the differences as known or unexpected.

import type { CaseTopics, Step } from '../../../support/kafka/side.ts'
import { any, type Row } from './known-differences.ts'
import { type Flat, Normalizer } from './normalize.ts'

export interface Difference {
  /** The API of the response. */
  readonly api: string
  /** The case, such as `Fetch: at the end`. */
  readonly where: string
  readonly case: string
  readonly version: number
  readonly path: string
  readonly kafka: unknown
  readonly logloom: unknown
}

export interface Responses {
  readonly found: CaseTopics
  readonly steps: readonly Step[]
}

/** Stands for a field that one response lacks. */
export const absent = 'nothing'
export const isCode = (path: string): boolean => /errorCode$|none$/i.test(path)

/**
 * If one broker rejects what the other accepts, only that is reported, since the other differences follow from it.
 * `own` is the case's name prefix.
 */
export function compare(
  { own, ...tested }: Pick<Difference, 'case' | 'version' | 'where'> & { readonly own: string },
  kafka: Responses,
  logloom: Responses,
): { readonly fields: number; readonly differences: readonly Difference[] } {
  const differences: Difference[] = []
  let fields = 0
  const [ofKafka, ofLogloom] = [kafka, logloom].map(each => flatten(each, own)) as [Flat[], Flat[]]
  for (let i = 0; i < Math.max(ofKafka.length, ofLogloom.length); i++) {
    const api = (kafka.steps[i] ?? logloom.steps[i])?.api ?? ''
    const compared = compareFields(ofKafka[i] ?? new Map(), ofLogloom[i] ?? new Map())
    const found = compared.differences.map(each => ({ ...tested, api, ...each }))
    fields += compared.fields
    const rejections = found.filter(({ path }) => isCode(path))
    differences.push(...(rejections.length > 0 ? rejections : found))
    if (rejections.length > 0) break
  }
  return { fields, differences }
}

export type FieldDifference = Pick<Difference, 'path' | 'kafka' | 'logloom'>

/** Compares two responses. An element that one of them lacks is a single difference. */
export function compareFields(
  left: Flat,
  right: Flat,
): { readonly fields: number; readonly differences: readonly FieldDifference[] } {
  const differences: FieldDifference[] = []
  const missing: string[] = []
  const paths = new Set<string>([...left.keys(), ...right.keys()])
  for (const path of paths) {
    const kafka = left.has(path) ? left.get(path) : absent
    const logloom = right.has(path) ? right.get(path) : absent
    if (kafka === logloom || missing.some(prefix => path.startsWith(prefix))) continue
    differences.push({ path, kafka, logloom })
    if (kafka === absent || logloom === absent) missing.push(`${path}.`, `${path}[`)
  }
  return { fields: paths.size, differences }
}

function flatten({ found: { fresh, full }, steps }: Responses, own: string): Flat[] {
  const normaliser = new Normalizer([
    [full.name, 'full'],
    [fresh.name, 'fresh'],
    [own, 'own'],
  ])
  normaliser.call('topic', full.topicId, 'full')
  normaliser.call('topic', fresh.topicId, 'fresh')
  normaliser.call('partition', fresh.index, fresh.index === 0 ? '0' : 'own')
  return steps.map(({ outcome }) => normaliser.flatten(outcome))
}

export function matchesRow([where, field, kafka, logloom]: Row, difference: Difference): boolean {
  return (
    (kafka === any || kafka === difference.kafka) &&
    (logloom === any || logloom === difference.logloom) &&
    matchesPattern(where, difference.where) &&
    matchesPattern(field, shownField(difference))
  )
}

/** `*` in the pattern matches any text. */
function matchesPattern(pattern: string, text: string): boolean {
  const parts = pattern.split('*')
  const [first = ''] = parts
  const last = parts.at(-1) ?? ''
  if (parts.length === 1) return text === pattern
  if (!text.startsWith(first) || !text.endsWith(last)) return false
  let from = first.length
  for (const part of parts.slice(1, -1)) {
    const found = text.indexOf(part, from)
    if (found < 0) return false
    from = found + part.length
  }
  return from <= text.length - last.length
}

/** Prefixed with the API's name unless that is the API under test. */
function shownField({ api, path, where }: Difference): string {
  return where.startsWith(`${api}:`) ? path : `${api} ${path}`
}

/** Groups the differences by case, with one line for the same difference in several versions. */
export function report(differences: readonly Difference[]): readonly string[] {
  const cases = new Map<string, Map<string, Set<number>>>()
  for (const difference of differences) {
    const { kafka, logloom, version, where } = difference
    const line = `${shownField(difference)}: Kafka ${JSON.stringify(kafka)}, Logloom ${JSON.stringify(logloom)}`
    const lines = cases.get(where) ?? new Map<string, Set<number>>()
    cases.set(where, lines)
    lines.set(line, (lines.get(line) ?? new Set()).add(version))
  }
  return [...cases].flatMap(([where, lines]) => [
    where,
    ...[...lines].map(([line, versions]) => `  ${line} (${rangeOf(versions)})`),
  ])
}

function rangeOf(versions: ReadonlySet<number>): string {
  const sorted = [...versions].sort((a, b) => a - b)
  const [first, last] = [sorted[0] as number, sorted.at(-1) as number]
  if (first === last) return `v${first}`
  return last - first + 1 === sorted.length ? `v${first}–${last}` : `v${sorted.join(',')}`
}
