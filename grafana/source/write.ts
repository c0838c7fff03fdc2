// Writes the generated files: `npm run grafana`.

import { writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { dashboards } from './dashboards.ts'
import { rulesYaml } from './rules.ts'

/** The generated files, by path relative to `grafana/`. */
export function files(): ReadonlyMap<string, string> {
  const generated = new Map<string, string>()
  for (const [name, dashboard] of Object.entries(dashboards))
    generated.set(`dashboards/${name}.json`, `${JSON.stringify(dashboard.build(), null, 2)}\n`)
  generated.set('prometheus/rules.yml', rulesYaml())
  return generated
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href)
  for (const [path, content] of files()) writeFileSync(`grafana/${path}`, content)
