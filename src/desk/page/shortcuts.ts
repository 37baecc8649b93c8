// Keyboard shortcuts. They move the focus or follow a visible link; none changes data without a dialog.
import { getPreference, setPreference } from './state/preferences';
import { refresh } from './state/resource';
import { href, navigate } from './state/route';

const find = (selector: string, parent: ParentNode | null = document) => parent?.querySelector<HTMLElement>(selector);
const focusedRow = () => document.activeElement?.closest('tbody tr') ?? null;

function moveFocus(step: number) {
  const rows = [...document.querySelectorAll('tbody tr')];
  const row = focusedRow();
  find('a', rows[row ? rows.indexOf(row) + step : 0] ?? null)?.focus();
}

const toggleRow = (shiftKey: boolean) =>
  find('[type=checkbox]', focusedRow())?.dispatchEvent(new MouseEvent('click', { shiftKey, bubbles: true }));

const COMMANDS: Partial<Record<string, () => void>> = {
  '/': () => (find('#q') ?? find('#search'))?.focus(),
  '?': () => navigate(href('help')),
  '.': refresh,
  j: () => moveFocus(1),
  k: () => moveFocus(-1),
  x: () => toggleRow(false),
  X: () => toggleRow(true),
  t: () => setPreference('times', getPreference('times') ? '' : 'exact'),
};

let prefix = '';

export function handleShortcut(event: KeyboardEvent) {
  const isTyping = (event.target as Element).matches('input:not([type=checkbox]), textarea, select');
  if (event.ctrlKey || event.metaKey || event.altKey || isTyping || find('dialog[open]')) return;
  const control = find(`[data-key="${CSS.escape(prefix + event.key)}"]`);
  const command = COMMANDS[event.key];
  prefix = event.key === 'g' ? 'g' : '';
  if (control || command) event.preventDefault();
  if (!control) return command?.();
  control.focus();
  control.click();
}
