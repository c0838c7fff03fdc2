// Encodings and line endings in input and settings files: either the result of the clean file, or a clear error.

import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { identityOf } from '../../../../broker/cli/base/identity.ts'
import { readOwnedFile } from '../../../../broker/core/security/file-owner.ts'
import { type BrokerUnderTest, run, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { savedAs } from '../../../support/wire/text/saved-text.ts'

const format = String.raw`%k|%v\n`
const marked = ['utf8-bom', 'utf16le-bom', 'utf16be-bom'] as const

async function records(broker: BrokerUnderTest, topic: string): Promise<string> {
  return (await broker.run(['consume', topic, '-e', '-f', format])).stdout
}

describe('lines for produce', () => {
  it('are the same with a byte order mark, in UTF-16 and with Windows line ends', async () => {
    const broker = await startBroker()
    const lines = ['{"id":"Zoë","n":1}', '{"id":"Łukasz","n":2}']
    const expected = `Zoë|${lines[0]}\nŁukasz|${lines[1]}\n`
    for (const encoding of marked) {
      const input = savedAs(encoding, `${lines.join('\r\n')}\r\n`)
      await broker.run(['produce', encoding, '--key-field', 'id'], { input })
      expect(await records(broker, encoding)).toBe(expected)
    }
    const input = savedAs('utf16le-bom', 'Zoë:1\r\nb:2')
    await broker.run(['produce', 'split', '-K', ':'], { input })
    expect(await records(broker, 'split')).toBe('Zoë|1\nb|2\n')
  })

  it('are stored byte for byte with --raw', async () => {
    const broker = await startBroker()
    const input = savedAs('utf8-bom', 'a\r\nb')
    expect((await broker.run(['produce', 'raw', '--raw'], { input })).code).toBe(0)
    expect((await broker.run(['consume', 'raw', '-e', '-f', '%v'])).stdout).toBe('\uFEFFa\rb')
  })

  it('in a legacy code page keep their bytes, but are rejected with --key-field', async () => {
    const broker = await startBroker()
    const input = savedAs('windows-1252', '{"id":"Ana"}\n{"id":"José"}\n{"id":"Josè"}\n')
    await broker.run(['produce', 'bytes'], { input })
    const { stdout } = await broker.run(['consume', 'bytes', '-e', '--format', 'json'])
    expect(stdout.match(/base64/g)).toHaveLength(2)
    const keyed = await broker.run(['produce', 'keyed', '--key-field', 'id'], { input })
    expect(keyed.code).toBe(1)
    expect(keyed.stderr).toContain('line 2 of stdin is not UTF-8; 1 record was already written')
    expect(keyed.stderr).toContain('iconv -f WINDOWS-1252 -t UTF-8')
  })

  it('with CR-only endings cause a warning', async () => {
    const broker = await startBroker()
    const plain = await broker.run(['produce', 'old', '-K', ':'], { input: 'a:1\rb:2\r' })
    expect([plain.code, plain.stderr]).toEqual([0, expect.stringContaining(String.raw`tr '\r'`)])
    const keyed = await broker.run(['produce', 'old', '--key-field', 'id'], {
      input: '{"id":1}\r{"id":2}\r',
    })
    expect([keyed.code, keyed.stderr]).toEqual([1, expect.stringContaining(String.raw`tr '\r'`)])
  })

  it('from concatenated files have no byte order mark in their keys', async () => {
    const broker = await startBroker()
    const input = Buffer.concat([savedAs('utf8-bom', 'a:1\n\n'), savedAs('utf8-bom', 'b:2\n')])
    await broker.run(['produce', 'joined', '-K', ':'], { input })
    expect(await records(broker, 'joined')).toBe('a|1\nb|2\n')
  })
})

describe('a key from a field', () => {
  it('keeps the digits of a number', async () => {
    const broker = await startBroker()
    const ids = ['73314510714175488', '73314510714175489', '12345678901234567890', '1.0', '1e400']
    const input = [...ids.map(id => `{"id":${id}}`), '{"id": {"n": 73314510714175489}}'].join('\n')
    await broker.run(['produce', 'ids', '--key-field', 'id'], { input })
    const { stdout } = await broker.run(['consume', 'ids', '-e', '-f', String.raw`%k\n`])
    expect(stdout.trimEnd().split('\n')).toEqual([...ids, '{"n":73314510714175489}'])
  })

  it('skips blank lines and reports the count written before an error', async () => {
    const broker = await startBroker()
    const input = '{"id":1}\n\n  \r\n{"id":2}\n{"id":NaN}\n'
    const { code, stderr } = await broker.run(['produce', 'blank', '--key-field', 'id'], { input })
    expect(code).toBe(1)
    expect(stderr).toContain('line 5 is not a JSON object; 2 records were already written')
    expect(stderr).toContain('column 7: unexpected "NaN"')
    expect(await records(broker, 'blank')).toBe('1|{"id":1}\n2|{"id":2}\n')
  })

  it('that is missing causes one warning, and one that is misspelled writes nothing', async () => {
    const broker = await startBroker()
    const input = '{"Customer_ID":1}\n'.repeat(2000)
    const args = ['produce', 'missed', '--key-field', 'customerId']
    const misspelled = await broker.run(args, { input })
    expect(misspelled.code).toBe(1)
    expect(misspelled.stderr).toMatch(
      /0 records were already written.*did you mean "Customer_ID"\?/s,
    )
    const { code, stderr } = await broker.run(args, { input: '{"other":1}\n'.repeat(2000) })
    expect(code).toBe(0)
    expect(stderr.match(/warning/g)).toHaveLength(1)
    const split = await broker.run(['produce', 'missed', '-K', ';'], { input: 'a,1\n' })
    expect(split.stderr).toContain('no line contains the delimiter ";"')
    const some = await broker.run(['produce', 'missed', '--key-field', 'id'], {
      input: '{"n":1}\n{"id":1}\n',
    })
    expect(some.stderr).not.toContain('warning')
  })
})

describe('a file with a token', () => {
  it.each(marked)('is the same token in %s', encoding => {
    const tokenFile = join(temporaryDirectory(), 'token')
    writeFileSync(tokenFile, savedAs(encoding, 'secret\r\n'), { mode: 0o600 })
    const { token } = identityOf({ tokenFile }, 'json')
    expect((token as () => string)()).toBe('secret')
    expect(readOwnedFile(tokenFile).text.trim()).toBe('secret')
  })
})

describe('logloom.json', () => {
  const settings = '{\r\n  "clusterId": "Zoë",\r\n  "port": -1\r\n}\r\n'

  async function startupError(content: Uint8Array | string): Promise<string> {
    const cwd = temporaryDirectory()
    writeFileSync(join(cwd, 'logloom.json'), content)
    const { code, stderr } = await run(['start'], { cwd })
    expect(code).toBe(1)
    return stderr
  }

  it.each(marked)('is understood in %s', async encoding => {
    // The file was parsed as far as the invalid value.
    expect(await startupError(savedAs(encoding, settings))).toContain('logloom.json: port: -1')
  })

  it('may have comments and trailing commas', async () => {
    const text = '// Development\r\n{\r\n  "port": -1, /* any */\r\n}\r\n'
    expect(await startupError(text)).toContain('logloom.json: port: -1')
  })

  it.each([
    [savedAs('windows-1252', settings), 'line 2 of ./logloom.json is not UTF-8', 'iconv -f'],
    ['{\n # the port\n "port": 1 }', 'line 2, column 2', 'start a comment with //'],
    ['{ "port": 1\n  "node": "a" }', 'line 2, column 3', 'a comma may be missing'],
    ['{ "port": 1', 'unexpected end of input', 'add the missing closing brackets'],
    ['{ “port”: 1 }', 'line 1, column 3', 'straight quotes'],
    ['', 'it is empty', 'remove the file'],
  ])('reports the position and the fix: case %#', async (content, position, remedy) => {
    const stderr = await startupError(content)
    expect(stderr).toContain('INVALID_CONFIG')
    expect(stderr).toContain(position)
    expect(stderr).toContain(remedy)
  })
})

it('warns once of CSV syntax that -K does not parse, and stores the lines as they are', async () => {
  const broker = await startBroker()
  const cases = [
    ['"a","1"\n"b","2"\n', /line 1 has a quoted CSV field/],
    ['a,1\nb,"x\ny",2\n', /line 2 ends inside a quoted CSV field/],
    ['sep=,\na,1\n', /line 1 is the sep= line/],
    ['a,{"b":1,"c":2}\nb,[1,"x"]\nc,5" nail\n', undefined],
  ] as const
  for (const [i, [input, warning]] of cases.entries()) {
    const { stderr } = await broker.run(['produce', `csv${i}`, '-K', ','], { input })
    expect(stderr.match(/warning.*logloom sql/g) ?? []).toEqual(
      warning ? [expect.stringMatching(warning)] : [],
    )
    expect((await records(broker, `csv${i}`)).replaceAll('|', ',')).toBe(input)
  }
})

it('names an empty token file, in messages without control characters', async () => {
  const broker = await startBroker({ args: ['--authentication', 'required'] })
  const file = join(temporaryDirectory(), 'a\nb.token')
  writeFileSync(file, '\ufeff \r\n')
  chmodSync(file, 0o644)
  const { stderr } = await broker.run(['topic', 'list', '--token-file', file])
  expect(stderr).toContain('a?b.token has mode 644')
  expect(stderr).toMatch(/USAGE: --token-file: .*b\.token is empty/s)
  const env = { LOGLOOM_TOKEN_FILE: file }
  expect((await broker.run(['produce', 't'], { env, input: 'a' })).stderr).toMatch(
    /LOGLOOM_TOKEN_FILE: .* is empty/s,
  )
  expect(await broker.run(['health'], { env })).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('b.token is empty'),
  })
})

it('prints a revoked subject without control characters', async () => {
  const broker = await startBroker({ args: ['--authentication', 'required'] })
  const env = { LOGLOOM_TOKEN_FILE: join(broker.data, 'admin.token') }
  expect((await broker.run(['token', 'revoke-subject', 'a\u202eb'], { env })).stdout).toContain(
    'subject a?b of',
  )
})

describe('a JSON array for --key-field', () => {
  const objects = [{ id: 'Zoë', tags: ['a', ']'] }, { id: 2 }]

  it('gives a record for each object, however it is saved', async () => {
    const broker = await startBroker()
    const pretty = `\r\n${JSON.stringify(objects, null, 2).replaceAll('\n', '\r\n')}\r\n`
    const inputs = [
      JSON.stringify(objects),
      pretty,
      ...marked.map(encoding => savedAs(encoding, pretty)),
    ]
    for (const [i, input] of inputs.entries()) {
      await broker.run(['produce', `array${i}`, '--key-field', 'id'], { input })
      expect(await records(broker, `array${i}`)).toBe(
        'Zoë|{"id":"Zoë","tags":["a","]"]}\n2|{"id":2}\n',
      )
    }
  })

  it.each([
    ['[{"id":1},\n2]', 'line 2 is not a JSON object'],
    ['[{"id":1},\n{"id":}]', 'line 2 of stdin has {"id":}'],
    ['[{"id":1},\n', 'before its array does'],
    ['[{"id":1},{"id":2,"a":NaN}]', 'which is not JSON'],
    ['[{"id":1},{"id":2}', 'before its array does'],
    ['id,n\n1,a\n', 'add --input csv'],
  ])('is rejected if it is %j', async (input, message) => {
    const broker = await startBroker()
    const { code, stderr } = await broker.run(['produce', 't', '--key-field', 'id'], { input })
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining(message)])
  })
})

describe('--input csv', () => {
  const args = ['--input', ' CSV', '--key-field', 'ID']

  it('gives the same JSON objects for each dialect and encoding', async () => {
    const broker = await startBroker()
    const semicolons =
      'id;name;price;day\r\n007;"Zoë; ""Z""";2,5;31.12.2024\r\n008;;10,25;01.02.2024\r\n'
    const inputs = [
      'id,name,price,day\n007,"Zoë; ""Z""",2.5,2024-12-31\n008,,10.25,2024-02-01\n',
      savedAs('utf16le-bom', semicolons),
      Buffer.from(semicolons, 'latin1'),
    ]
    for (const [i, input] of inputs.entries()) {
      await broker.run(['produce', `rows${i}`, ...args], { input })
      expect(await records(broker, `rows${i}`)).toBe(
        String.raw`007|{"id":"007","name":"Zoë; \"Z\"","price":2.5,"day":"2024-12-31"}` +
          '\n008|{"id":"008","name":null,"price":10.25,"day":"2024-02-01"}\n',
      )
    }
  })

  it('names an odd cell instead of making its column text, unless --text names the column', async () => {
    const broker = await startBroker()
    const input = 'id,kg\n1,12.5\n2,about 3\n3,7\n'
    const { code, stderr } = await broker.run(['produce', 't', ...args], { input })
    expect([code === 0, stderr]).toEqual([
      false,
      expect.stringMatching(/line 3 .*"about 3"[^]*--text kg/),
    ])
    await broker.run(['produce', 't', ...args, '--text', 'KG'], { input })
    expect(await records(broker, 't')).toMatch(/^1\|\{"id":1,"kg":"12.5"\}\n.*\n.*\n$/)
  })

  it('writes nothing of a file that is ambiguous, malformed or without the key', async () => {
    const broker = await startBroker()
    const ambiguous = 'id,day\n1,01/02/2024\n'
    const cases = [
      [ambiguous, '--date-order dmy'],
      ['id,n\n1,2\n3,4,5\n', 'line 3 of stdin has 3 fields'],
      ['key,n\n1,2\n', 'stdin has no column "ID"'],
    ] as const
    for (const [input, message] of cases) {
      expect((await broker.run(['produce', 't', ...args], { input })).stderr).toContain(message)
    }
    const path = join(temporaryDirectory(), 'days.csv')
    writeFileSync(path, ambiguous)
    await broker.run(['produce', 't', ...args, '--date-order', 'MDY', '--file', path])
    expect(await records(broker, 't')).toBe('1|{"id":1,"day":"2024-01-02"}\n')
  })
})
