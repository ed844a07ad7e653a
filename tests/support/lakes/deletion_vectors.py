"""Write deletion vectors, which delta-rs can only read."""

import json
import string
import struct
import uuid
import zlib

from deltalake import DeltaTable

Z85 = string.digits + string.ascii_letters + ".-:+=^!/*?&<>()[]{}@%$#"


def delete_by_vector(folder, written_at, row, operation="DELETE"):
    """Commit the deletion of one row of the file that a version has added."""
    # A roaring bitmap with one container, which has one value.
    bitmap = struct.pack("<IQIIIHHIH", 1681511377, 1, 0, 12346, 1, 0, 0, 16, row)
    name = uuid.uuid4()
    (folder / "ab").mkdir(exist_ok=True)
    (folder / "ab" / f"deletion_vector_{name}.bin").write_bytes(
        struct.pack(">BI", 1, len(bitmap)) + bitmap + struct.pack(">I", zlib.crc32(bitmap))
    )
    words = struct.unpack(">4I", name.bytes)
    letters = "".join(Z85[word // 85**power % 85] for word in words for power in range(4, -1, -1))
    vector = {
        "storageType": "u",
        "pathOrInlineDv": f"ab{letters}",
        "offset": 1,
        "sizeInBytes": len(bitmap),
        "cardinality": 1,
    }

    log = folder / "_delta_log"
    actions = map(json.loads, (log / f"{written_at:020}.json").read_text().splitlines())
    file = next(action["add"] for action in actions if "add" in action)
    commit = [
        {"commitInfo": {"operation": operation}},
        {"remove": {"path": file["path"], "dataChange": True}},
        {"add": {**file, "deletionVector": vector}},
    ]
    version = DeltaTable(folder).version() + 1
    (log / f"{version:020}.json").write_text("\n".join(map(json.dumps, commit)))
