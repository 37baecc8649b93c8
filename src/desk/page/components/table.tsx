import type { Key, ReactNode } from 'react';
import { number } from '../lib/format';
import { useQuery, withQuery } from '../state/route';
import { Empty } from './basics';

export interface Column<Row> {
  title: string;
  cell(row: Row): ReactNode;
  /** Any of: `number` (right-aligned), `grow` (takes the free width and wraps), `clip` (one line), `wide` (hidden on phones). */
  className?: string;
  /** The value of the `sort` parameter that orders by this column. */
  sort?: string;
  header?: ReactNode;
}

interface Props<Row> {
  label: string;
  rows: Row[];
  rowKey(row: Row, index: number): Key;
  columns: (Column<Row> | false)[];
  empty?: ReactNode;
  defaultSort?: string;
}

export function Table<Row>({ label, rows, rowKey, columns, empty, defaultSort }: Props<Row>) {
  const sorted = useQuery().sort ?? defaultSort;
  const visible = columns.filter((column) => column !== false);
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  return (
    <div className="table" tabIndex={0}>
      <table aria-label={label}>
        <thead>
          <tr>
            {visible.map(({ title, header, className, sort }) => (
              <th key={title} scope="col" className={className} aria-sort={sort && sort === sorted ? 'other' : undefined}>
                {sort && sorted ? <a href={withQuery({ sort, after: null })}>{title}</a> : (header ?? title)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, index) => (
            <tr key={rowKey(row, index)}>
              {visible.map(({ title, className, cell }) => (
                <td key={title} className={className}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** `next` is the value of `parameter` on the next page. */
export function Pager({ next, parameter = 'after' }: { next?: string | number | false | null; parameter?: string }) {
  const after = useQuery()[parameter];
  if (!after && !next) return null;
  return (
    <div className="pager">
      {after && <a href={withQuery({ [parameter]: null })}>First page</a>}
      {next && <a href={withQuery({ [parameter]: next })}>Next page</a>}
    </div>
  );
}

export const Tabs = ({
  parameter,
  current,
  tabs,
}: {
  parameter: string;
  current: string;
  tabs: Record<string, { label: string; total?: number }>;
}) => (
  <div className="tabs">
    {Object.entries(tabs).map(([value, { label, total }]) => (
      <a key={value} href={withQuery({ [parameter]: value, after: null })} aria-current={value === current}>
        {label} {total != null && (total ? <b>{number(total)}</b> : 0)}
      </a>
    ))}
  </div>
);
