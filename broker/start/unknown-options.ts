// Warns about unknown options of `startBroker`. In JavaScript, a misspelled `authentication` would go unnoticed.

import { nearestName, unknownOption, warnOnce } from '../../wire/text/did-you-mean.ts'
import { settingsTable } from '../applications/settings.ts'

const aliases = { datadir: 'data', dir: 'data', directory: 'data', auth: 'authentication' }

/** Emits process warnings, because an embedded broker has no logger by default. */
export function warnOfUnknownOptions(options: object, otherNames: readonly string[]): void {
  const known = [...Object.keys(settingsTable), ...otherNames]
  for (const name of Object.keys(options)) {
    if (known.includes(name)) continue
    warnOnce('startBroker', name, () =>
      unknownOption('startBroker', name, nearestName(name, known, aliases)),
    )
  }
}
