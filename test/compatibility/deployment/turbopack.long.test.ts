// Areas: scripts, package.json, client/react, wire/transport

import { describe } from 'vitest'
import { openChromium } from './browsers.ts'
import { lacksTools } from './deployment.ts'
import { testNextApp } from './next-suite.ts'

describe.skipIf(lacksTools).each(['logloom-client', 'logloom'] as const)(
  'Next.js with Turbopack and %s (needs nginx and setup.sh)',
  name => testNextApp(name, [], { chromium: openChromium }),
)
