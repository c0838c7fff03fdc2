// A vitest reporter that names a test as soon as it fails. The built-in ones wait for the end of its file.

import type { Reporter, TestCase } from 'vitest/node'
import { failingPrefix } from './process.ts'

export default class FailureReporter implements Reporter {
  onTestCaseResult(test: TestCase): void {
    const { state, errors } = test.result()
    if (state !== 'failed') return
    const [reason] = (errors[0]?.message ?? '').split('\n')
    console.log(`${failingPrefix}${test.module.relativeModuleId}: ${test.fullName}: ${reason}`)
  }
}
