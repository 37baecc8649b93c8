import js from '@eslint/js';
import hooks from 'eslint-plugin-react-hooks';
import globals from 'globals';
import typescript from 'typescript-eslint';

export default [
  { ignores: ['**/schema.d.ts', 'clients/typescript/build'] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  hooks.configs['recommended-latest'],
  {
    languageOptions: { globals: globals.browser },
    rules: { eqeqeq: ['error', 'always', { null: 'ignore' }], 'no-var': 'error', 'prefer-const': 'error' },
  },
  ...typescript.configs.strictTypeChecked.map((config) => ({ ...config, files: ['clients/typescript/src/**'] })),
  { files: ['clients/typescript/src/**'], languageOptions: { parserOptions: { projectService: true } } },
  { files: ['tests/**', 'examples/**'], languageOptions: { globals: globals.node } },
];
