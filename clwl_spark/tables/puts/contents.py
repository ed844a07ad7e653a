"""Decide by its values whether a field is the column that its name suggests."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.text.lists import other_than
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import OPERATION
from clwl_spark.tables.puts.cells import convert_column
from clwl_spark.tables.puts.mapping import (
    PUT_DATE,
    TOPIC_STRING,
    FieldMapping,
    map_fields,
    rival_fields,
    suggested_column,
    vague_fields,
)
from clwl_spark.tables.puts.timestamps import DATE_AND_TIME, DAY_FRACTION, TIME_OF_DAY
from clwl_spark.tables.puts.values import (
    PUTS,
    are_calls,
    cells_as_text,
    cells_matching,
    clean_cells,
    decode_cells,
    first_with_values,
    is_mqi_name,
    parse_mqi_call,
)

_SAMPLE: Final = 1_000
_SLICE: Final = 1 << 16
_NAMES: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, TOPIC_STRING)


class UnclearFieldError(InputError):
    """The user must state which field is a column, because the puts depend on it."""


def suggestion_text(column: str, field: str) -> str:
    return (
        f"the field {field} is not used, because its name is vague. If it is the column {column}, "
        f"use --map '{column}={field}'. If not, --map '{column}=' ends this warning"
    )


@dataclass(frozen=True, slots=True)
class FieldContents:
    """Checks whether the content of a field suits the column that its name suggests.

    It looks at the whole file, so that an appended part is read like the rest.

    Attributes:
        earlier: reads the rows that were loaded before.
        has_observer: the user names the queue manager of rows that have none.
    """

    fields: Sequence[str]
    rows: pa.Table
    earlier: Callable[[], pa.Table] | None = None
    has_observer: bool = False

    def cells(self, field: str) -> Iterator[pa.Array]:
        """Yield all values of an input file's field in slices, including rows loaded earlier."""
        earlier = [self.earlier()] if self.earlier else []
        for rows in (*earlier, self.rows):
            if field not in rows.column_names:
                continue
            for chunk in rows[field].chunks:
                for start in range(0, len(chunk), _SLICE):
                    yield decode_cells(chunk[start : start + _SLICE])

    def mapping(self, user_mapping: Mapping[str, str]) -> FieldMapping:
        """Choose the input field for each column of `messages`, by --map, name and content.

        Raises:
            UnclearFieldError: two fields could be the same column, or a vague name could be one
                that decides which puts there are.
            UsageError: a field that the user has mapped cannot be used.
        """
        chosen = map_fields(self.fields, user_mapping, self.fits)
        unused = other_than(self.fields, *chosen.values())
        for column, field in chosen.items():
            if column not in user_mapping:
                self._require_no_rival(column, field, unused)

        # Names such as MQGET identify the column, whatever its header is.
        is_open = OPERATION not in {*chosen, *user_mapping}
        if is_open and (call_field := next(filter(self._starts_with_call, unused), "")):
            chosen[OPERATION] = call_field
        for column, field in vague_fields(self.fields, chosen, user_mapping):
            if self._has_mq_words(column, field):
                chosen.setdefault(column, field)

        for column, field in self.suggestions(chosen, user_mapping).items():
            self._require_no_decision(column, field)
        if user_mapping.get(PUT_DATE) and PUT_DATE in chosen and c.PUT_TIME in chosen:
            self._require_time_of_day(chosen[c.PUT_TIME], chosen[PUT_DATE])
        return chosen

    def suggestions(self, chosen: FieldMapping, user_mapping: Mapping[str, str]) -> FieldMapping:
        """Return column -> field for the unused fields whose vague names and values both fit."""
        candidates = vague_fields(self.fields, chosen, user_mapping)
        return {column: field for column, field in candidates if self.fits(column, field)}

    def _has_mq_words(self, column: str, field: str) -> bool:
        """Return whether a field's values leave no doubt, as MQGET, TOPIC or a JMS URI do."""
        texts = self._sample_values(field)
        if column == OPERATION:
            return any(map(is_mqi_name, texts.unique().to_pylist()))
        if column == c.OBJECT_NAME:
            is_valid = cells_matching(texts, "^(queue|topic)://")
        elif column == c.OBJECT_TYPE:
            is_valid = self._valid_values(column, field, texts)
        else:
            return False
        return bool(0 < is_valid.true_count == len(is_valid))

    def _require_no_decision(self, column: str, field: str) -> None:
        """Raise if doing without a suggested field could give wrong puts, or none."""
        if column == c.OBJECT_NAME:
            raise UnclearFieldError(
                f"no field is clearly the queue or topic of the puts. If {field} is, use "
                f"--map '{column}={field}'"
            )
        if column != OPERATION:
            return
        calls = set(map(parse_mqi_call, self._sample_values(field).unique().to_pylist()))
        if "MQGET" in calls and not calls.isdisjoint(PUTS):
            raise UnclearFieldError(
                f"the field {field} may show that some rows are gets, not puts. If it does, use "
                f"--map '{column}={field}'. If every row is a put, use --map '{column}='"
            )

    def _require_time_of_day(self, time_field: str, date_field: str) -> None:
        if len(self._sample_values(time_field)) and not self.fits(PUT_DATE, time_field):
            raise UsageError(
                f"the field {date_field} is mapped to {PUT_DATE}, but the values of {time_field} "
                "are not times of day, so it would be ignored. Remove that mapping, or map "
                f"{c.PUT_TIME} to a field with only the time of day"
            )

    def _require_no_rival(self, column: str, field: str, unused: list[str]) -> None:
        for rival in rival_fields(field, unused):
            values = self._sample_values(rival)
            if len(values) and values != self._sample_values(field):
                raise UnclearFieldError(
                    f"both '{field}' and '{rival}' could be the column {column}. Choose one "
                    f"with --map '{column}={field}' or --map '{column}={rival}'"
                )

    def _starts_with_call(self, field: str) -> bool:
        first = decode_cells(self.rows[field][:1].combine_chunks())
        return any(is_mqi_name(text or "") for text in cells_as_text(first).to_pylist())

    def fits(self, column: str, field: str) -> bool:
        """Return whether a field's values look like values of a column of `messages`.

        This decides between fields whose names suggest the same column, and which vague ones
        are worth a suggestion.
        If `column` is PUT_DATE, the question is another: `field` is the time field, and the result
        is whether it has only a time of day, and so needs a separate date.
        """
        texts = self._sample_values(field)
        if column == c.PUT_SEQ:
            return self._is_sequence(field)
        if column == PUT_DATE:
            return bool(cells_matching(texts, f"{TIME_OF_DAY}|{DAY_FRACTION}").true_count)
        if column == OPERATION:
            return are_calls(texts.unique().to_pylist())
        if column in (c.SCOPE, c.VIA):
            # The field fits if it has a valid value, or no invalid one because it is empty.
            values, is_invalid = convert_column(column, texts)
            return bool(values.null_count < len(values) or not is_invalid.true_count)
        # With --observer, the user has named the queue manager, so no field is taken for it on the
        # evidence of its values.
        if column == c.QMGR and self.has_observer:
            return False
        is_valid = self._valid_values(column, field, texts)
        # At least half of them must be valid.
        return bool(len(is_valid) and 2 * is_valid.true_count >= len(is_valid))

    def _valid_values(self, column: str, field: str, texts: pa.Array) -> pa.Array:
        if column == c.PUT_TIME:
            # A time of day is enough if another field has the date.
            has_date = self._has_field_for(PUT_DATE, besides=field)
            pattern = f"{DATE_AND_TIME}|{TIME_OF_DAY}" if has_date else DATE_AND_TIME
            return cells_matching(texts, pattern)
        # Any text can be a name, and the other mapped fields are checked when they are used.
        if column in _NAMES or column not in MESSAGES.names:
            return texts.is_valid()
        if column == c.OBJECT_TYPE:
            _, is_invalid = convert_column(column, texts)
            # Numbers do not count as evidence. A field named "type" may be MQMD's MsgType, whose
            # values 1 and 8 are also the codes of a queue and a topic.
            return pc.and_not(cells_matching(texts, r"\D"), is_invalid)
        _, is_invalid = convert_column(column, self._sample_values(field, as_written=True))
        return pc.invert(is_invalid)

    def _sample_values(self, field: str, *, as_written: bool = False) -> pa.Array:
        """Return up to 1,000 of a field's first non-null values.

        They are converted to text and cleaned, unless `as_written` is set.
        """
        first = first_with_values(self.cells(field))
        sample = first.drop_null()[:_SAMPLE] if len(first) else first
        return sample if as_written else clean_cells(cells_as_text(sample)).drop_null()

    def _has_field_for(self, column: str, besides: str = "") -> bool:
        others = other_than(self.fields, besides)
        suggestions = filter(None, map(suggested_column, others))
        return any(suggested == column for suggested, _ in suggestions)

    def _is_sequence(self, field: str) -> bool:
        """Return whether a field can be put_seq, that is, whether it numbers the puts.

        A field such as "sequence number" can also be MQMD's MsgSeqNumber, which numbers the
        messages of a group. A put_seq does not repeat within a queue manager.
        """
        qmgr_field = map_fields(self.fields, {}).get(c.QMGR)
        rows = self._first_rows_with({field, qmgr_field or field})
        cells = decode_cells(rows[field][:_SLICE].combine_chunks())
        numbers, is_invalid = convert_column(c.PUT_SEQ, cells)
        is_mostly_invalid = 2 * is_invalid.true_count > len(numbers)
        if is_mostly_invalid or self._may_be_msg_seq_number(field, numbers):
            return False

        # Without a field for the queue manager, all rows count as one's.
        if qmgr_field:
            qmgrs = cells_as_text(rows[qmgr_field][:_SLICE].combine_chunks())
        else:
            qmgrs = pa.nulls(len(numbers))
        keys = pa.table({c.QMGR: qmgrs.cast(pa.string()).fill_null(""), c.PUT_SEQ: numbers})
        numbered = keys.drop_null()
        distinct = numbered.group_by(keys.column_names, use_threads=False).aggregate([])
        return bool(distinct.num_rows == numbered.num_rows)

    def _first_rows_with(self, fields: set[str]) -> pa.Table:
        """Return the rows from which to decide what these fields of the file mean.

        If the file has grown, these are its earlier rows, so that every load of it maps the fields
        in the same way. The new rows are used only if no earlier rows have all the fields.
        """
        rows = self.earlier() if self.earlier else self.rows
        has_fields = rows.num_rows > 0 and fields <= set(rows.column_names)
        return rows if has_fields else self.rows

    def _may_be_msg_seq_number(self, field: str, numbers: pa.Array) -> bool:
        """Return whether a field may be MQMD's MsgSeqNumber, and so must not become put_seq.

        MsgSeqNumber is 1 outside a message group, and counts from 1 within one. So a field is
        suspect if it is empty or never exceeds 1. It also is if it starts at 1, has "number" in its
        name, and the table has group IDs.
        """
        extremes = pc.min_max(numbers).as_py()
        if extremes["max"] in (None, 1):
            return True
        starts_at_one = extremes["min"] == 1
        return starts_at_one and self._has_field_for(c.GROUP_ID) and "number" in field.lower()
