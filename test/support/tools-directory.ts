/** Where `.ci/setup` has installed the tools. */
export const toolsDirectory = process.env['LOGLOOM_TEST_TOOLS'] ?? ''
