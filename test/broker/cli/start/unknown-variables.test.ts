// Errors and warnings for unknown LOGLOOM_* variables.

import { expect, it } from 'vitest'
import { settingsByCategory, settingsTable } from '../../../../broker/applications/settings.ts'
import { buildProgram } from '../../../../broker/cli/program.ts'
import { checkVariables } from '../../../../broker/cli/start/unknown-variables.ts'
import { environmentName } from '../../../../broker/core/config/settings.ts'

const program = buildProgram('', 'table')
const start = program.commands.find(command => command.name() === 'start') ?? program

function warningsFor(...names: readonly string[]): readonly string[] {
  const env = Object.fromEntries(names.map(name => [name, 'x']))
  return [...checkVariables({ env }, start).values()]
}

it('suggests the nearest name for a misspelled variable', () => {
  expect(warningsFor('LOGLOOM_NUM_PARTITION', 'LOGLOOM_QQQ', 'HOME')).toEqual([
    'the environment variable LOGLOOM_NUM_PARTITION has no effect; did you mean LOGLOOM_NUM_PARTITIONS?',
    'the environment variable LOGLOOM_QQQ has no effect',
  ])
})

it.each([
  ['LOGLOOM_AUTH', 'authentication'],
  ['LOGLOOM_REQUIRE_AUTH', 'authentication'],
  ['LOGLOOM_AUTHENTIFICATION', 'authentication'],
  ['logloom_authentication', 'authentication'],
  ['LOGLOM_AUTHENTICATION', 'authentication'],
  ['LOGLOOM_TLS_CERT', 'tlsCertFile'],
  ['LOGLOOM_DATA_DIR', 'data'],
  ['LOGLOOM_RETENTION_MS', 'logRetentionMs'],
  ['LOGLOOM_LOG_RETENTION_HOURS', 'logRetentionMs'],
  ['LOGLOOM_STORGE', 'storage'],
  ...Object.keys(settingsByCategory.Security).map(name => [`${environmentName(name)}X`, name]),
])('rejects %s, unless %s is set', (variable, setting) => {
  const env = { [variable]: 'x' }
  const hint = `set ${environmentName(setting)} instead, or remove it`
  expect(() => checkVariables({ env }, start)).toThrow(
    expect.objectContaining({ code: 'INVALID_CONFIG', hint }),
  )
  expect(checkVariables({ env, flags: { [setting]: 'x' } }, start).size).toBe(1)
})

it("only warns about an application's variables", () => {
  const names =
    'VERSION HOME IMAGE TOPIC API_KEY AUTH_TOKEN JWT DATABASE_URL STORAGE_CLASS NODE_ENV TLS_VERSION'
  const variables = names.split(' ').map(name => `LOGLOOM_${name}`)
  expect(warningsFor(...variables)).toHaveLength(variables.length)
})

it('accepts the variables of settings and CLI options', () => {
  const ofCommands = ['URL', 'TOKEN', 'TOKEN_FILE', 'CA_FILE', 'PROFILE'].map(
    name => `LOGLOOM_${name}`,
  )
  expect(warningsFor(...Object.keys(settingsTable).map(environmentName), ...ofCommands)).toEqual([])
})

it('ignores the variables that Kubernetes injects for a Service', () => {
  const ofServices = [
    'SERVICE_HOST',
    'SERVICE_PORT',
    'SERVICE_PORT_KAFKA',
    'PORT_5640_TCP',
    'PORT_5640_TCP_PROTO',
    'PORT_5640_TCP_PORT',
    'PORT_5640_TCP_ADDR',
    'PEERS_SERVICE_HOST',
    'PEERS_PORT_5740_TCP_ADDR',
  ]
  expect(warningsFor(...ofServices.map(name => `LOGLOOM_${name}`))).toEqual([])
  expect(checkVariables({ env: { LOGLOOM_KAFKA_A_PORT: 'tcp://10.0.0.1:9092' } }, start).size).toBe(
    0,
  )
})
