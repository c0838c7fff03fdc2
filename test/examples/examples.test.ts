// Checks that the flags and variables in examples/ are valid broker settings.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { resolveSettings, settingsTable } from '../../broker/applications/settings.ts'
import { environmentName } from '../../broker/core/config/settings.ts'
import { rootDirectory } from '../repo/sources.ts'
import { podSpecOf } from './manifest.ts'

it('examples/kubernetes starts cluster nodes with valid settings', () => {
  const [command, ...flags] = podSpecOf('logloom.yaml').containers[0].args
  expect(command).toBe('start')
  const given = flags.map(flag => {
    const [, name = '', value = ''] = /^--([a-z-]+)=(.+)$/.exec(flag) ?? []
    return [name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase()), value]
  })
  expect(given.map(([name = '']) => name).filter(name => !(name in settingsTable))).toEqual([])
  const settings = resolveSettings({ flags: Object.fromEntries(given) as Record<string, string> })
  expect(
    settings.peers.map(peer => peer.replace(/^(.+)=ws:\/\/\1\.logloom-nodes:5740$/, 'ok')),
  ).toEqual(['ok', 'ok', 'ok'])
})

it('examples/docker sets valid variables and has a health check', () => {
  const text = readFileSync(join(rootDirectory, 'examples/docker/Dockerfile'), 'utf8')
  const variables = [...text.matchAll(/\b(LOGLOOM_[A-Z_]+)=/g)].map(([, name]) => name)
  const known = Object.keys(settingsTable).map(environmentName)
  expect(variables.length).toBeGreaterThan(0)
  expect(variables.filter(name => !known.includes(name ?? ''))).toEqual([])
  expect(text).toMatch(/CMD logloom health --serving .*LOGLOOM_URL.*LOGLOOM_PORT/)
})

it('examples/docker unpacks no tarball that was already in the clone', () => {
  const text = readFileSync(join(rootDirectory, 'examples/docker/Dockerfile'), 'utf8')
  expect(text).toMatch(/mkdir (\S+) && npm pack --pack-destination \1 && tar -xzf \1\//)
})
