// Form controls. They are uncontrolled, so a refresh of the page never overwrites what the user has typed.
import { useEffect, useRef, useState, type ComponentProps, type FormEvent, type ReactNode } from 'react';
import { get, hasStatus } from '../api/client';
import { useResource } from '../state/resource';
import { navigate, useQuery, withQuery } from '../state/route';
import { useSession } from '../state/session';
import { Notice } from './basics';

export type Values = Record<string, string>;

/** A field whose text is refused has its initial value. */
export function valuesOf(form: HTMLFormElement) {
  const values = Object.fromEntries(new FormData(form)) as Values;
  for (const input of form.querySelectorAll('input')) if (input.validity.customError) values[input.name] = input.defaultValue;
  return values;
}

export const splitList = (text: string) =>
  text
    .split(',')
    .map((item) => item.trim())
    .filter(Boolean);

interface Labelled {
  name: string;
  label: string;
  help?: ReactNode;
}

const Field = ({ name, label, help, children }: Labelled & { children: ReactNode }) => (
  <div className="field">
    <label htmlFor={name}>{label}</label>
    {children}
    {help && <small>{help}</small>}
  </div>
);

type InputProps = Labelled & ComponentProps<'input'> & { type?: 'password' | 'datetime-local' };

export const Input = ({ label, help, ...input }: InputProps) => (
  <Field name={input.name} label={label} help={help}>
    <input id={input.name} autoComplete="off" autoCapitalize="off" spellCheck={false} {...input} />
  </Field>
);

export interface NumberFormat {
  /** Allows a fraction. With a maximum of 1, the number is a share. */
  isDecimal?: boolean;
  min?: number;
  max?: number;
  unit?: 'seconds' | 'days';
}

export const SHARE: NumberFormat = { isDecimal: true, min: 0, max: 1 };

/** Says what to write instead, or returns '' for an empty text or a plain number within the limits. */
function numberError(text: string, { isDecimal, min, max, unit }: NumberFormat) {
  const isPlain = (isDecimal ? /^[\d.]+$/ : /^\d+$/).test(text);
  if (!text || (isPlain && Number(text) >= (min ?? 0) && Number(text) <= (max ?? Number.MAX_SAFE_INTEGER))) return '';
  const range = `${unit ? ` of ${unit}` : ''}${min == null ? '' : ` from ${min}`}${max == null ? '' : ` to ${max}`}`;
  const example = unit === 'seconds' ? ', such as 3600 for an hour' : '';
  if (!isDecimal) return `Write a whole number${range}${example}, without a unit.`;
  return max === 1 ? `Write a share${range}, such as 0.05 for 5%.` : `Write a number${range}, such as 2.5, without a unit.`;
}

/**
 * A text field, because with type="number" browsers drop other characters, so that `30d` becomes 30. A refused text keeps the form from
 * being submitted, and `onValue` gets the initial text instead of it.
 */
export function NumberInput(props: InputProps & NumberFormat & { onValue?(text: string): void }) {
  const { isDecimal, min, max, unit, help, defaultValue, onValue, ...input } = props;
  const [initial] = useState(String(defaultValue ?? ''));
  const [text, setText] = useState(initial);
  const errorOf = (text: string) => (text === initial ? '' : numberError(text, { isDecimal, min, max, unit }));
  const error = errorOf(text);
  const refusal = error && <span role="alert">{error}</span>;

  function onInput({ currentTarget: field }: FormEvent<HTMLInputElement>) {
    // The form reads its values before the next render.
    field.setCustomValidity(errorOf(field.value));
    setText(field.value);
    onValue?.(field.validity.customError ? initial : field.value);
  }
  // The limits can change without an input.
  useEffect(() => (document.getElementById(input.name) as HTMLInputElement).setCustomValidity(error), [input.name, error]);
  return <Input {...input} defaultValue={initial} aria-invalid={Boolean(error)} help={refusal || help} onInput={onInput} />;
}

export const TextArea = ({ label, help, ...input }: Labelled & ComponentProps<'textarea'>) => (
  <Field name={input.name} label={label} help={help}>
    <textarea id={input.name} spellCheck={false} {...input} />
  </Field>
);

/** `placeholder` labels a first option whose value is empty. */
export const Select = ({
  label,
  help,
  options,
  placeholder,
  ...input
}: Labelled & ComponentProps<'select'> & { options: string[]; placeholder?: string }) => (
  <Field name={input.name} label={label} help={help}>
    <select id={input.name} {...input}>
      {placeholder && <option value="">{placeholder}</option>}
      {options.map((option) => (
        <option key={option}>{option}</option>
      ))}
    </select>
  </Field>
);

/** A checkbox, or a radio button with type="radio". */
export const Choice = ({ label, help, ...input }: Labelled & ComponentProps<'input'>) => (
  <label className="choice">
    <input type="checkbox" {...input} />
    <span>
      {label} {help && <small>{help}</small>}
    </span>
  </label>
);

/** Suggests the names of existing queues. */
export function QueueInput(props: ComponentProps<typeof Input>) {
  const [name, setName] = useState('');
  const { data } = useResource(name, () => get('/queues', { sort: 'name', name, limit: 20, policy: 'no' }));
  return (
    <>
      <Input {...props} list="queue-names" onInput={(event) => setName(event.currentTarget.value)} />
      <datalist id="queue-names">
        {data?.queues.map(({ queue }) => (
          <option key={queue} value={queue} />
        ))}
      </datalist>
    </>
  );
}

/** Asks for the user's name if it is not known yet. */
export function ActorField() {
  const session = useSession();
  const [needsName] = useState(!session.name && !localStorage.getItem('actor'));
  return needsName ? <Input name="actor" label="Your name" maxLength={40} /> : null;
}

/** The reason for a change, and the user's name. */
export const AuditFields = () => (
  <div className="fields">
    <Input name="reason" label="Reason" maxLength={250} help="Shown in the activity log." />
    <ActorField />
  </div>
);

/** Runs a form's request and tracks its progress and error. */
export function useSubmit(submit: (values: Values) => Promise<unknown>) {
  const [state, setState] = useState<{ isPending?: boolean; error?: string }>({});
  async function onSubmit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const values = valuesOf(event.currentTarget);
    if (values.actor) localStorage.setItem('actor', values.actor.trim());
    setState({ isPending: true });
    try {
      await submit(values);
      setState({});
    } catch (error) {
      setState({
        error: hasStatus(error, 412) ? 'Someone else changed this while you were editing. Nothing was saved.' : (error as Error).message,
      });
    }
  }
  return { ...state, onSubmit };
}

export function SearchForm({
  id,
  label,
  placeholder,
  value = '',
  onSearch,
}: {
  id: string;
  label: string;
  placeholder: string;
  value?: string;
  onSearch(text: string): void;
}) {
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => form.current?.reset(), [value]);
  function onSubmit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    onSearch(valuesOf(event.currentTarget).q.trim());
  }
  return (
    <form ref={form} className="search" role="search" aria-label={label} onSubmit={onSubmit}>
      <input
        id={id}
        name="q"
        type="search"
        aria-label={label}
        placeholder={placeholder}
        defaultValue={value}
        autoComplete="off"
        autoCapitalize="off"
        spellCheck={false}
      />
      <button>Search</button>
    </form>
  );
}

/** Edits one parameter of the current screen. */
export function FilterBox({ parameter = 'q', placeholder, error }: { parameter?: string; placeholder: string; error?: string }) {
  return (
    <>
      <SearchForm
        id="q"
        label="Filter"
        placeholder={placeholder}
        value={useQuery()[parameter]}
        onSearch={(text) => navigate(withQuery({ [parameter]: text, after: null }))}
      />
      {error && <Notice tone="bad">{error}</Notice>}
    </>
  );
}

/** Turns a rejected filter into a result, so that the screen can show the error beside the filter box. */
export async function withFilterError<T>(search: Promise<T>): Promise<{ result?: T; error?: string }> {
  try {
    return { result: await search };
  } catch (error) {
    if (hasStatus(error, 422)) return { error: error.message };
    throw error;
  }
}
