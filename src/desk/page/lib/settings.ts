// Reads and changes queue settings by their path, such as `protect` or `backoff.kind`.
import type { EffectiveSetting, Queue } from '../api/types';
import { isObject, type JsonObject } from './json';

export const valueAt = (settings: JsonObject, path: string) =>
  path.split('.').reduce<unknown>((parent, name) => (isObject(parent) ? parent[name] : undefined), settings);

/** `undefined` removes the setting, and an object that it leaves empty. */
export function withValue(settings: JsonObject, path: string, value: unknown): JsonObject {
  const [outer, inner] = path.split('.');
  if (!inner) return { ...settings, [outer]: value };
  const members = { ...(settings[outer] as object), [inner]: value };
  return { ...settings, [outer]: Object.values(members).some((member) => member !== undefined) ? members : undefined };
}

/** The queue's `policy` without the built-in values and the server's defaults that it contains. */
export function ownSettings({ policy, declared = [] }: Queue, effective: EffectiveSetting[]) {
  const isOwn = (path: string) =>
    path.startsWith('backoff.')
      ? declared.includes(path)
      : !effective.some(({ name, origin }) => name === path && (origin === 'default' || origin === 'server'));
  const ownMembers = (object: JsonObject, prefix: string): JsonObject =>
    Object.fromEntries(
      Object.entries(object)
        .filter(([name, value]) => value != null && isOwn(prefix + name))
        .map(([name, value]) => [name, isObject(value) ? ownMembers(value, `${prefix}${name}.`) : value]),
    );
  return ownMembers(policy, '');
}

/** The value that applies at a path, and its origin. A setting that the server does not list has no value. */
export function effectiveAt(effective: EffectiveSetting[], path: string, own: JsonObject): EffectiveSetting {
  const unset: EffectiveSetting = { name: path, value: null, origin: 'default', source: null, overrides: false };
  const [outer] = path.split('.');
  const row = effective.find(({ name }) => name === path) ?? effective.find(({ name }) => name === outer) ?? unset;
  if (row.name === path) return row;
  // An object has the origin of any member that is not built in. An inherited member has its own row.
  const value = valueAt({ [outer]: row.value }, path);
  return valueAt(own, path) != null ? { ...row, value } : { ...unset, value };
}
