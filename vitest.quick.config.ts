import { defineConfig } from 'vitest/config'
import { divideTestFiles } from './test/ci/quick-list.ts'
import base from './vitest.config.ts'

// `npm test`. It builds only the product, so these tests cannot use `dist/test/` or `dist/bench/`.
export default defineConfig({
  ...base,
  test: { ...base.test, include: [...divideTestFiles().quick] },
})
