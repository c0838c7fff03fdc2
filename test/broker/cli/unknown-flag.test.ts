// Errors for misspelled options and commands.

import { expect, it } from 'vitest'
import { buildProgram } from '../../../broker/cli/program.ts'
import { unknownFlag } from '../../../broker/cli/unknown-flag.ts'

const messageOf = (line: string): string | undefined =>
  unknownFlag(buildProgram('0', 'table'), line.split(' '))?.message

it.each([
  ['start --peer-tls-cafile x', '--peer-tls-cafile', '--peer-tls-ca-file'],
  ['start --admin-token-fle=x', '--admin-token-fle', '--admin-token-file'],
  ['start --port 0 --fromat json', '--fromat', '--format'],
  ['token create --principl User:a', '--principl', '--principal'],
  ['--format json token create --ttl 3d --principl User:a', '--principl', '--principal'],
])('%s', (line, wrong, right) => {
  expect(messageOf(line)).toBe(`unknown option '${wrong}'\n(Did you mean ${right}?)`)
})

it.each(['--config a.json', '--config=a.json', '--config-file a.json', '-c a.json'])(
  'names the settings file for start %s',
  flag => {
    expect(unknownFlag(buildProgram('0', 'table'), `start ${flag}`.split(' '))).toMatchObject({
      message: expect.stringContaining('the settings file is always ./logloom.json'),
      hint: expect.stringContaining('ln -s FILE logloom.json'),
    })
    expect(messageOf(`topic list ${flag}`)).not.toContain('logloom.json')
  },
)

it('suggests nothing without a similar option, and accepts known options', () => {
  expect(messageOf('topic list --zzzzzz')).toBe("unknown option '--zzzzzz'")
  expect(messageOf('topic list -q')).toBe("unknown option '-q'")
  expect(messageOf('token create --ttl 3d')).toBeUndefined()
  expect(messageOf('topic create x -- --partitins')).toBeUndefined()
})

it.each([
  ['serve --help', "unknown command 'serve'"],
  ['topic make -h', "unknown command 'make'"],
])('rejects %s instead of printing the help of the parent', async (line, message) => {
  const parsing = buildProgram('0', 'table').parseAsync(line.split(' '), { from: 'user' })
  await expect(parsing).rejects.toThrow(message)
})
