// Compares docs/reference/configuration.md with the broker and topic settings in the code. UPDATE_DOCS=1 regenerates
// its lists.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { resolveSettings, settingsTable } from '../../../broker/applications/settings.ts'
import {
  describeTopicSettings,
  withTopicSettings,
} from '../../../broker/core/config/topic-settings.ts'
import { rootDirectory } from '../sources.ts'
import { withSettings } from './settings-lists.ts'

const path = join(rootDirectory, 'docs/reference/configuration.md')

describe('docs/reference/configuration.md', () => {
  it('matches the settings table', () => {
    const page = readFileSync(path, 'utf8')
    if (process.env['UPDATE_DOCS']) writeFileSync(path, withSettings(page))
    else expect(page).toBe(withSettings(page))
  })

  it('lists each broker setting exactly once', () => {
    const items = [...readFileSync(path, 'utf8').matchAll(/^- `(\w+)`(?::| \()/gm)]
    expect(items.map(([, name = '']) => name).sort()).toEqual(Object.keys(settingsTable).sort())
  })

  it('lists the topic settings with their defaults', () => {
    const rows = [...readFileSync(path, 'utf8').matchAll(/^\| `([a-z.]+)` \| `?([^|`]+)`? \|/gm)]
    const settings = resolveSettings()
    const documented = rows.map(([, name = '', value = '']) => {
      // A default that comes from a broker setting is given by that setting's name.
      const actual = value in settings ? settings[value as keyof typeof settings] : value
      return `${name}=${String(actual)}`
    })
    // Logloom's own settings have no default, and are described below the list.
    const actual = describeTopicSettings(withTopicSettings([]), settings, {})
      .filter(({ definition }) => definition.doc !== undefined)
      .map(({ name, value }) => `${name}=${value}`)
    expect(documented.sort()).toEqual(actual.sort())
  })
})
