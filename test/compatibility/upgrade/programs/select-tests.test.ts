import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { selectTests } from './select-tests.ts'
import { type Files, writeRelease } from './write-release.ts'

const release: Files = {
  'client/index.ts': 'export { connect } from "./client.ts"',
  'client/client.ts': 'export const connect = 1, hidden = 2',
  'client/window.ts': 'export class Window {}',
  'wire/frame.ts': 'export class Frame {}',
  'test/helper.ts': `import { connect } from "../client/index.ts"
    import { hidden } from "../client/client.ts"
    export const open = () => connect()
    export const inspect = () => hidden`,
}
const imports = `import { connect } from "../client/index.ts"
  import { Window } from "../client/window.ts"
  import { Frame } from "../wire/frame.ts"
  import { inspect, open as start } from "./helper.ts"
`

it.each([
  'it("kept", () => connect()); it("removed", () => connect(new Window()))',
  'it("kept", () => start()); it("removed", () => inspect(start()))',
  'it("kept", () => connect(new Frame())); it("removed", () => new Frame())',
  'it.each([1])("kept", (w: Window) => connect().Window)',
  'it("removed", () => connect(vi.spyOn(Frame.prototype, "send")))',
  'const a = () => b(); function b() { return new Window() } it("removed", () => connect(a))',
  'let client; beforeEach(() => { client = connect() }); it("kept", () => client)',
  'describe("a", () => { it("kept", connect); it("removed", Window) })',
  'describe("a", () => { beforeEach(inspect); it("removed", connect) }); it("kept", connect)',
])('keeps only the tests of public interfaces in %s', tests => {
  const copy = writeRelease({ ...release, 'test/a.test.ts': imports + tests })
  const files = selectTests(copy, () => true)
  expect(files).toEqual(tests.includes('kept') ? ['test/a.test.ts'] : [])
  expect(readFileSync(join(copy, 'test/a.test.ts'), 'utf8').match(/kept|removed/g)).toEqual(
    tests.match(/kept/g),
  )
  expect(existsSync(join(copy, 'client/client.ts'))).toBe(false)
})
