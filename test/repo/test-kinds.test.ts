// The folders of test/ are kinds of tests (CONTRIBUTING.md, "Tests").

import { expect, it } from 'vitest'
import { codeOf, importsOf, sourceFiles } from './sources.ts'

const files = sourceFiles('test')
const imports = importsOf('test')
const folderOf = (file: string): string | undefined => /^test\/([^/]+)/.exec(file)?.[1]
const brokerOrProcess =
  /^(broker\/(index|start\/start-broker)\.ts|bench\/launch\/.*|node:child_process)$/
const startCall = /\bBroker\.open\(|create\w*Server\(|new WebSocketServer|\.listen\(/

it('each test is in the folder of a kind, and other files may also be in support/', () => {
  const kind = /^test\/(unit|integration|simulation|chaos|compatibility|repo|ci)\//
  const helper = /^test\/support\/(?!.*\.test\.ts$)/
  expect(files.filter(file => !kind.test(file) && !helper.test(file))).toEqual([])
})

it('unit tests start no broker, server or process, even through their helpers', () => {
  const users = new Set([
    ...imports.filter(({ target }) => brokerOrProcess.test(target)).map(({ file }) => file),
    ...files.filter(file => startCall.test(codeOf(file))),
  ])
  // The loop also visits the files that it adds.
  for (const user of users) {
    for (const { file, target } of imports) if (target === user) users.add(file)
  }
  expect(users).toContain('test/broker/kafka/records.test.ts')
  expect([...users].filter(file => folderOf(file) === 'unit')).toEqual([])
})

it.each(['unit', 'integration'])('only %s tests use the helpers in their folder', kind => {
  const uses = imports.filter(({ target }) => folderOf(target) === kind)
  expect(uses).not.toEqual([])
  expect(uses.filter(({ file }) => folderOf(file) !== kind)).toEqual([])
})
