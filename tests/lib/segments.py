"""Reads and rewrites the records of a segment file, as src/log/FORMAT.md describes them."""
import ctypes
import dataclasses
import struct

SEGMENT_HEADER, FRAME_HEADER, RECORD_HEADER = 64, struct.Struct("<4sIQQQ"), struct.Struct("<IIB7xQQ")

xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
xxh3.restype, xxh3.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]


def checksum(data, seed=0):
    return xxh3(bytes(data), len(data), seed)


@dataclasses.dataclass
class Record:
    type: int
    meta: bytes
    data: bytes

    def encode(self):
        sums = checksum(self.meta, self.type), checksum(self.data, self.type)
        encoded = RECORD_HEADER.pack(len(self.meta), len(self.data), self.type, *sums) + self.meta + self.data
        return encoded + bytes(-len(encoded) % 8)


def frames(segment):
    """Yields the offset and the records of each frame that has some."""
    offset, (number, size) = SEGMENT_HEADER, struct.unpack_from("<QQ", segment, 16)
    while offset + FRAME_HEADER.size <= len(segment):
        kind, body, position, *_ = FRAME_HEADER.unpack_from(segment, offset)
        at, end, records = offset + FRAME_HEADER.size, offset + FRAME_HEADER.size + body, []
        if kind not in (b"NXFD", b"NXFM") or position != number * size + offset or end > len(segment):
            return
        while at < end:
            meta, data, record_type, *_ = RECORD_HEADER.unpack_from(segment, at)
            at += RECORD_HEADER.size
            records.append(Record(record_type, segment[at:at + meta], segment[at + meta:at + meta + data]))
            at += meta + data + -(meta + data) % 8
        if records:
            yield offset, records
        offset = end


def records_of(folder):
    return [record for file in sorted(folder.glob("segment-*")) for _, records in frames(file.read_bytes()) for record in records]


def with_records(segment, change):
    """Replaces each record by `change(record)`, of the same padded size, with valid checksums."""
    result = bytearray(segment)
    for offset, records in frames(segment):
        encoded = [change(record).encode() for record in records]
        assert list(map(len, encoded)) == [len(record.encode()) for record in records]
        total = checksum(segment[offset:offset + 24])
        for record in encoded:
            total = checksum(record[:RECORD_HEADER.size], total)
        rest = struct.pack("<Q", total) + b"".join(encoded)
        result[offset + 24:offset + 24 + len(rest)] = rest
    return bytes(result)


def with_version(segment, version):
    header = segment[:8] + struct.pack("<I", version) + segment[12:56]
    return header + struct.pack("<Q", checksum(header)) + segment[SEGMENT_HEADER:]


def segments(data):
    return {f.name: f.read_bytes() for f in data.iterdir() if f.name.startswith("segment")}
