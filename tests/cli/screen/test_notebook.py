"""How answers are shown: frames that keep whole numbers whole, and HTML that is safe anywhere."""

from clwl_spark.api.conversions import rows_to_pandas
from clwl_spark.cli.screen.notebook import HtmlTable, notebook_html


def test_whole_numbers_with_gaps_stay_whole():
    frame = rows_to_pandas([{"a": 1, "b": True}, {"a": None, "b": False}], ["a", "b"])
    assert str(frame["a"].dtype) == "Int64"
    assert frame["b"].dtype == bool
    assert list(rows_to_pandas([], ["x", "y"])) == ["x", "y"]


def test_names_are_text_in_the_page_and_colours_are_the_notebook_s():
    table = HtmlTable("<c>", ["<h>"], [["<script>alert(1)</script>"]])
    html = notebook_html("<b>", ["<i>"], [table, HtmlTable("empty", ["x"], [])])
    assert "<script" not in html
    for text in ("&lt;c&gt;", "&lt;h&gt;", "&lt;b&gt;", "&lt;i&gt;"):
        assert text in html
    assert "empty" not in html
    assert "#" not in html.split("</style>", maxsplit=1)[0]
    assert "background: none" in html
