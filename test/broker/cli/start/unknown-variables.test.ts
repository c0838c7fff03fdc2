// Warnings about unknown LOGLOOM_* variables.

import { expect, it } from 'vitest'
import { settingsTable } from '../../../../broker/applications/settings.ts'
import { buildProgram } from '../../../../broker/cli/program.ts'
import { unknownVariables } from '../../../../broker/cli/start/unknown-variables.ts'
import { environmentName } from '../../../../broker/core/config/settings.ts'

const program = buildProgram('', 'table')
const start = program.commands.find(command => command.name() === 'start') ?? program

function warningsFor(...names: readonly string[]): readonly string[] {
  const env = Object.fromEntries(names.map(name => [name, 'x']))
  return unknownVariables(env, start).map(({ warning }) => warning)
}

it('suggests the nearest name for a misspelled variable', () => {
  expect(warningsFor('LOGLOOM_NUM_PARTITION', 'LOGLOOM_DATA_DIR', 'LOGLOOM_QQQ', 'HOME')).toEqual([
    'the environment variable LOGLOOM_NUM_PARTITION has no effect; did you mean LOGLOOM_NUM_PARTITIONS?',
    'the environment variable LOGLOOM_DATA_DIR has no effect; did you mean LOGLOOM_DATA?',
    'the environment variable LOGLOOM_QQQ has no effect',
  ])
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
  expect(unknownVariables({ LOGLOOM_KAFKA_A_PORT: 'tcp://10.0.0.1:9092' }, start)).toEqual([])
})
