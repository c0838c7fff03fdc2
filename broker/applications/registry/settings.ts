// The compatibility level and the mode, of the whole registry or of one subject.

import { invalidRequest } from '../../../wire/errors.ts'
import { compatibilityLevels } from '../../../wire/registry.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { Catalog } from './catalog.ts'
import { registryError, shown, subjectNotFound } from './errors.ts'
import type { RegistryRequest } from './request.ts'
import { isLive, keys, modes, type Settings } from './rows.ts'
import type { Change } from './writer.ts'

export function getConfig(request: RegistryRequest): object {
  const {
    catalog,
    call: { subject },
  } = request
  const own = ownSettings(request)
  if (
    subject !== undefined &&
    (own.compatibility ?? own.normalize) === undefined &&
    !request.flag('defaultToGlobal')
  )
    throw registryError(
      'configNotSet',
      `Subject '${subject}' has no compatibility level of its own`,
    )
  const { compatibility, normalize } = catalog.settings(subject)
  return {
    compatibilityLevel: compatibility,
    ...((normalize || 'normalize' in own) && { normalize }),
  }
}

export async function setConfig(request: RegistryRequest): Promise<object> {
  const { compatibility: text, normalize } = request.body(['compatibility', 'normalize'])
  if (normalize !== undefined && typeof normalize !== 'boolean')
    throw invalidRequest('normalize must be true or false', { field: 'normalize' })
  const compatibility =
    text === undefined && normalize !== undefined
      ? undefined
      : oneOf(compatibilityLevels, text, 'invalidLevel')
  const given = withoutUndefined({ compatibility, normalize })
  return request.writer.change(() => {
    requireWritable(request.catalog, request.call.subject)
    return planSettings(request, given, given)
  })
}

/** @returns the previous level */
export function deleteConfig(request: RegistryRequest): Promise<object> {
  const {
    catalog,
    call: { subject },
  } = request
  const plan = (): Change<object> => {
    const own = ownSettings(request)
    if (subject !== undefined && (own.compatibility ?? own.normalize) === undefined)
      throw subjectNotFound(subject)
    requireWritable(catalog, subject)
    const previous = { compatibilityLevel: catalog.settings(subject).compatibility }
    return planSettings(request, { compatibility: undefined, normalize: undefined }, previous)
  }
  return request.writer.change(plan, { isDryRun: request.flag('dryRun') })
}

export function getMode(request: RegistryRequest): object {
  const {
    catalog,
    call: { subject },
  } = request
  if (
    subject !== undefined &&
    ownSettings(request).mode === undefined &&
    !request.flag('defaultToGlobal')
  )
    throw registryError('modeNotSet', `Subject '${subject}' has no mode of its own`)
  return { mode: catalog.settings(subject).mode }
}

export async function setMode(request: RegistryRequest): Promise<object> {
  const {
    catalog,
    call: { subject },
  } = request
  const mode = oneOf(modes, request.body(['mode'])['mode'], 'invalidMode')
  return request.writer.change(() => {
    if (mode === 'IMPORT' && catalog.settings(subject).mode !== mode && !request.flag('force')) {
      const subjects = subject === undefined ? catalog.suffixes(keys.subject()) : [subject].values()
      if (subjects.some(name => catalog.subject(name).versions.some(isLive)))
        throw registryError(
          'notPermitted',
          'Cannot import, because schemas exist: add force=true to import beside them',
        )
    }
    return planSettings(request, { mode }, { mode })
  })
}

/** @returns the previous mode */
export function deleteMode(request: RegistryRequest): Promise<object> {
  const plan = (): Change<object> => {
    const { mode } = ownSettings(request)
    if (mode === undefined) throw subjectNotFound(request.subject)
    return planSettings(request, { mode: undefined }, { mode })
  }
  return request.writer.change(plan, { isDryRun: request.flag('dryRun') })
}

/** @throws INVALID_REQUEST */
export function requireWritable(catalog: Catalog, subject: string | undefined): void {
  const { mode } = catalog.settings(subject)
  if (!mode.startsWith('READONLY')) return
  const name = subject === undefined ? 'The registry' : `Subject ${subject}`
  throw registryError('notPermitted', `${name} is in read-only mode: set READWRITE first`)
}

function ownSettings({ catalog, call: { subject } }: RegistryRequest): Settings {
  return catalog.ownSettings(subject)
}

/** A setting that is undefined in `changes` is removed. */
function planSettings<T>(request: RegistryRequest, changes: Settings, result: T): Change<T> {
  const { subject } = request.call
  const before = ownSettings(request)
  const row = withoutUndefined({ ...before, ...changes })
  if (JSON.stringify(row) === JSON.stringify(before)) return { result, writes: [] }
  const isEmpty = Object.values(row).flat().length === 0
  const key = subject === undefined ? keys.settings : keys.subject(subject)
  return { result, writes: [[key, isEmpty ? undefined : row]] }
}

function oneOf<T extends string>(
  allowed: readonly T[],
  given: unknown,
  cause: 'invalidLevel' | 'invalidMode',
): T {
  const found = allowed.find(each => typeof given === 'string' && each === given.toUpperCase())
  if (found !== undefined) return found
  const kind = cause === 'invalidMode' ? 'mode' : 'compatibility level'
  throw registryError(cause, `Invalid ${kind} ${shown(given)}: use ${allowed.join(', ')}`)
}
