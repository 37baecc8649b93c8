// Shows payloads, and the differences between two.
import { useMemo, useState } from 'react';
import { diffLines } from '../lib/diff';
import { count, number } from '../lib/format';
import { jsonError, parseTree, type JsonNode } from '../lib/json';

const TEXT_LENGTH_MAX = 200_000;
const CHILDREN_STEP = 100;
const UNFOLDED_LENGTH_MAX = 4000;
const UNFOLDED_DEPTH_MAX = 4;

const shorten = (text: string) =>
  text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}\n… the rest is in the download` : text;

function JsonValue({ node, name, depth }: { node: JsonNode; name: string; depth: number }) {
  const { children, source } = node;
  const [isOpen, setOpen] = useState(depth === 0 || (depth < UNFOLDED_DEPTH_MAX && source.length < UNFOLDED_LENGTH_MAX));
  const [limit, setLimit] = useState(CHILDREN_STEP);
  if (!children?.length)
    return (
      <div>
        {name}
        <span className={source.startsWith('"') ? 'string' : 'literal'}>{shorten(source)}</span>
      </div>
    );
  const isArray = source.startsWith('[');
  return (
    <div>
      <button className="fold" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {name}
        {source[0]}
        {!isOpen && <small> {count(children.length, isArray ? 'item' : 'field')} </small>}
      </button>
      {isOpen && (
        <div className="members">
          {children.slice(0, limit).map((child, index) => (
            <JsonValue key={index} node={child} name={isArray ? '' : `${JSON.stringify(child.key)}: `} depth={depth + 1} />
          ))}
          {children.length > limit && (
            <button className="link" onClick={() => setLimit(limit * 2)}>
              Show more ({number(children.length - limit)} left)
            </button>
          )}
        </div>
      )}
      {source.at(-1)}
    </div>
  );
}

/** Foldable if the text is JSON. */
export function Code({ text }: { text: string }) {
  const tree = useMemo(() => (jsonError(text) ? undefined : parseTree(text)), [text]);
  return tree ? (
    <div className="json">
      <JsonValue node={tree} name="" depth={0} />
    </div>
  ) : (
    <pre tabIndex={0}>{shorten(text)}</pre>
  );
}

/** Shows the changed lines with two lines of context. */
export function Diff({ before, after }: { before: string; after: string }) {
  const lines = useMemo(() => diffLines(before, after), [before, after]);
  if (before === after) return null;
  const isShown = lines.map((_, index) => lines.slice(Math.max(0, index - 2), index + 3).some(({ sign }) => sign !== ' '));
  return (
    <pre className="diff" tabIndex={0}>
      {lines.map(({ sign, text }, index) => {
        if (!isShown[index]) return isShown[index - 1] && '  …\n';
        const Line = ({ ' ': 'span', '-': 'del', '+': 'ins' } as const)[sign];
        return <Line key={index}>{`${sign} ${text}\n`}</Line>;
      })}
    </pre>
  );
}

export function CopyButton({ text }: { text: string }) {
  const [isCopied, setCopied] = useState(false);
  // navigator.clipboard does not exist over plain HTTP.
  function copy() {
    const fill = (event: ClipboardEvent) => {
      event.clipboardData?.setData('text/plain', text);
      event.preventDefault();
    };
    document.addEventListener('copy', fill);
    setCopied(document.execCommand('copy'));
    document.removeEventListener('copy', fill);
  }
  return (
    <button
      type="button"
      className="link"
      onClick={() => navigator.clipboard?.writeText(text).then(() => setCopied(true), copy) ?? copy()}
      onBlur={() => setCopied(false)}
    >
      {isCopied ? 'Copied' : 'Copy'}
    </button>
  );
}
