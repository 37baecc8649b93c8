// Compiles src/ twice: as ES modules and as CommonJS. Bundlers cannot convert `require('node:http')` for an ES module bundle.
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import process from 'node:process';

const tsc = (...flags) => execFileSync(process.execPath, ['node_modules/typescript/bin/tsc', ...flags], { stdio: 'inherit' });

rmSync('build', { recursive: true, force: true });
tsc();
tsc('--noCheck', '--module', 'commonjs', '--outDir', 'build/cjs');
writeFileSync('build/cjs/package.json', '{"type": "commonjs"}\n');
