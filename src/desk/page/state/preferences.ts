import { useSyncExternalStore } from 'react';

export type Preference = 'theme' | 'times';

function subscribe(notify: () => void) {
  addEventListener('storage', notify);
  return () => removeEventListener('storage', notify);
}

export const getPreference = (name: Preference) => localStorage.getItem(name) ?? '';
export const usePreference = (name: Preference) => useSyncExternalStore(subscribe, () => getPreference(name));

export function setPreference(name: Preference, value: string) {
  localStorage.setItem(name, value);
  dispatchEvent(new Event('storage')); // The browser notifies only other tabs.
}
