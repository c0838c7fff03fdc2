// Rejects unknown options of `startBroker`. In JavaScript, a misspelled `authentication` would start an open broker.

import type { LogloomError } from '../../wire/errors.ts'
import { nearestName } from '../../wire/text/did-you-mean.ts'
import { settingsTable } from '../applications/settings.ts'
import { invalidConfig } from '../core/config/setting-value.ts'

const aliases = { datadir: 'data', dir: 'data', directory: 'data', auth: 'authentication' }

/** The error for the first option that is neither a setting nor one of `otherNames`, if there is one. */
export function unknownOptionError(
  options: object,
  otherNames: readonly string[],
): LogloomError | undefined {
  const known = [...Object.keys(settingsTable), ...otherNames]
  const key = Object.keys(options).find(name => !known.includes(name))
  if (key === undefined) return undefined
  const nearest = nearestName(key, known, aliases)
  const hint =
    nearest === undefined ? 'docs/reference/configuration.md lists the settings' : `use ${nearest}`
  return invalidConfig(`startBroker has no option ${key}`, key, hint)
}
