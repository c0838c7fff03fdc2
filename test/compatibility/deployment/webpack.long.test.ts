// Areas: scripts, package.json, client/react, wire/transport

import { describe } from 'vitest'
import { openChromium, openFirefox } from './browsers.ts'
import { lacksTools } from './deployment.ts'
import { testNextApp } from './next-suite.ts'

describe.skipIf(lacksTools).each(['logloom-client', 'logloom'] as const)(
  'Next.js with webpack and %s (needs nginx, Firefox and setup.sh)',
  name => testNextApp(name, ['--webpack'], { chromium: openChromium, firefox: openFirefox }),
)
