// Actions and their dialogs. The URL parameter `do` names the open dialog.
import { memo, useEffect, useLayoutEffect, useRef, useState, type ReactNode } from 'react';
import { hasStatus, type Task } from '../api/client';
import type { Role } from '../api/types';
import { refresh, useResource, type Resource } from '../state/resource';
import { closeDialog, navigate, useQuery, withQuery } from '../state/route';
import { useSession } from '../state/session';
import { Notice } from './basics';
import { useSubmit, valuesOf, type Values } from './forms';
import { Progress } from './screen';

export interface Action {
  name: string;
  /** Without a label there is no button; a RowAction opens the dialog. */
  label?: string;
  dialog: ReactNode;
  /** Defaults to `operate`. */
  role?: Role;
  /** The reason why the action is unavailable. */
  disabled?: string | false;
  shortcut?: string;
  primary?: boolean;
  /** It destroys something. */
  danger?: boolean;
  /** A filter for the selected rows. */
  pick?: string;
}

/** A dialog stays open when another change makes its action unavailable. It keeps its input, and shows the server's refusal. */
const OpenDialog = memo(
  ({ action }: { action?: Action }) => action?.dialog,
  (_, next) => !next.action,
);

/**
 * With `hasOneMain`, all but the primary action are subdued, and folded on phones. With `foldsDanger`, only the destructive ones are
 * folded there.
 */
export function Actions(props: { actions: (Action | false)[]; hasOneMain?: boolean; foldsDanger?: boolean }) {
  const { actions, hasOneMain, foldsDanger } = props;
  const [isUnfolded, setUnfolded] = useState(false);
  const { roles } = useSession();
  const query = useQuery();
  const all = actions
    .filter((action) => action !== false)
    .map(({ role = 'operate', ...action }) => (roles.includes(role) ? action : { ...action, disabled: `Requires the ${role} role.` }));
  const buttons = all.filter((action) => action.label);
  const reasons = new Set(buttons.flatMap((action) => action.disabled || []));
  const open = all.find((action) => action.name === query.do && !action.disabled);
  return (
    <>
      {buttons.length > 0 && (
        <div className={hasOneMain ? 'actions one-main' : foldsDanger ? 'actions folds-danger' : 'actions'}>
          {buttons.map(({ name, label, disabled, shortcut, primary, danger, pick }) => (
            <button
              key={name}
              id={`act-${name}`}
              className={primary ? 'primary' : danger ? 'danger' : undefined}
              disabled={Boolean(disabled)}
              data-key={shortcut}
              onClick={() => navigate(withQuery({ do: name, pick }))}
            >
              {label}
            </button>
          ))}
          {(hasOneMain || foldsDanger) && (
            <button className="narrow" aria-expanded={isUnfolded} onClick={() => setUnfolded(!isUnfolded)}>
              {isUnfolded ? 'Fewer actions' : 'More actions'}
            </button>
          )}
          {Array.from(reasons, (reason) => (
            <small key={reason}>
              {buttons
                .filter((action) => action.disabled === reason)
                .map((action) => action.label)
                .join(', ')}
              : {reason}
            </small>
          ))}
        </div>
      )}
      <OpenDialog key={[query.do, query.id, query.pick].join()} action={open} />
    </>
  );
}

export function RowAction({ name, id, label, role = 'operate' }: { name: string; id: string | number; label: string; role?: Role }) {
  if (!useSession().roles.includes(role)) return null;
  return (
    <a className="row-action" href={withQuery({ do: name, id })} aria-label={`${label} ${id}`}>
      {label}
    </a>
  );
}

export const KEEP_OPEN = Symbol();

interface Props {
  title: string;
  /** The main button's label. Without it, the dialog can only be closed. */
  confirm?: string;
  /** The reason why the main button is unavailable. */
  disabled?: string | false;
  danger?: boolean;
  wide?: boolean;
  onInput?(values: Values): void;
  /** Resolves to a URL to open or to KEEP_OPEN; any other result closes the dialog. Retries get the same idempotency key. */
  submit?(values: Values, idempotencyKey: string): Promise<unknown>;
  children: ReactNode;
}

export function Dialog({ title, confirm, disabled, danger, wide, onInput, submit, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [idempotencyKey] = useState(() => crypto.getRandomValues(new Uint32Array(4)).join('-'));
  const { isPending, error, onSubmit } = useSubmit(async (values) => {
    const result = await submit?.(values, idempotencyKey).catch((error) => {
      if (hasStatus(error, 409, 412)) refresh(); // Shows the conflicting change.
      throw error;
    });
    refresh();
    if (typeof result === 'string') location.replace(result);
    else if (result !== KEEP_OPEN) closeDialog();
  });

  useLayoutEffect(() => {
    const element = dialog.current!;
    element.showModal();
    element.querySelector<HTMLElement>('[data-focus=true]')?.focus();
    return () => element.close(); // Returns the focus to the action's button.
  }, []);

  return (
    <dialog ref={dialog} className={wide ? 'large' : undefined} aria-labelledby="dialog-title" onCancel={closeDialog}>
      <form onSubmit={onSubmit} onInput={(event) => onInput?.(valuesOf(event.currentTarget))}>
        <h2 id="dialog-title" tabIndex={-1}>
          {title}
        </h2>
        <div className="dialog-body">{children}</div>
        <div className="dialog-footer">
          {error && <Notice tone="bad">{error}</Notice>}
          {disabled && <small role="status">{disabled}</small>}
          <button type="button" onClick={closeDialog}>
            Close
          </button>
          {confirm && (
            <button id="yes" className={danger ? 'primary danger' : 'primary'} disabled={isPending || Boolean(disabled)}>
              {confirm}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

/** Describes a resource that has no data. */
export function statusText(resource: Resource<unknown>) {
  if (resource.status === 'error') return resource.error.message;
  if (resource.status === 'signed-out') return 'The server did not accept your session. Sign in again.';
  return (resource.status === 'loading' && resource.progress) || 'Checking…';
}

/** Stands in for a dialog until its data, such as an exact count, has loaded. */
export function PendingDialog({ resource }: { resource: Resource<unknown> }) {
  if (resource.status === 'loading') return <Progress text={statusText(resource)} onCancel={closeDialog} />;
  return (
    <Dialog title="The request failed">
      <Notice tone="bad">{statusText(resource)}</Notice>
    </Dialog>
  );
}

export function Download({ fileName, load }: { fileName: string; load(task: Task): Promise<{ blob: Blob; omitted?: string }> }) {
  const file = useResource(fileName, load);
  useEffect(() => {
    if (!file.data) return;
    const href = URL.createObjectURL(file.data.blob);
    Object.assign(document.createElement('a'), { href, download: fileName }).click();
    URL.revokeObjectURL(href);
    if (!file.data.omitted) closeDialog();
  }, [file.data, fileName]);
  if (!file.data) return <PendingDialog resource={file} />;
  return file.data.omitted ? (
    <Dialog title="The export is incomplete">
      <Notice tone="bad">The file lacks {file.data.omitted}.</Notice>
    </Dialog>
  ) : null;
}
