"""Ask once, then judge each assertion by what was answered."""

import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import product

from clwl_spark.checks.assertions.answers import Answer, Answerer, PutQuestion
from clwl_spark.checks.assertions.cases import cases_of
from clwl_spark.checks.assertions.measure import (
    UnansweredError,
    demand_of,
    excess,
    figure_of,
    is_met,
    needs_whole_way,
)
from clwl_spark.checks.assertions.model import Assertion, Case, PutClause, SeparateFact, requests_of
from clwl_spark.checks.assertions.results import (
    AssertionReport,
    AssertionVerdict,
    CaseResult,
    Result,
)
from clwl_spark.checks.assertions.wording import case_words

_Asked = Mapping[tuple[Case, PutClause], PutQuestion]


@dataclass(frozen=True, slots=True)
class _AssertionCases:
    """An assertion with its cases, or with what is wrong with it."""

    assertion: Assertion
    cases: Sequence[Case]
    problems: Sequence[str]


def judge(assertions: Sequence[Assertion], answers: Answerer) -> AssertionReport:
    """Judge assertions; the engine is asked once, and not at all where there is nothing to ask.

    Args:
        assertions: any number.
        answers: the engine.

    Returns:
        One result per assertion, in their order.

    Raises:
        UnansweredError: the engine left out a question, or the whole way of one.
    """
    started = time.monotonic()
    network = answers.network()
    prepared = [_AssertionCases(x, *cases_of(x.statement, network)) for x in assertions]
    questions = _questions(prepared)
    answered = answers.answer(list(questions.values())) if questions else {}
    results = tuple(_result(x, questions, answered) for x in prepared)
    return AssertionReport(results, datetime.now(UTC), round(time.monotonic() - started, 3))


def _questions(prepared: Iterable[_AssertionCases]) -> _Asked:
    """The distinct questions: of those about one put in one case, one, for all who ask it."""
    questions: dict[tuple[Case, PutClause], PutQuestion] = {}
    for one in prepared:
        fact = one.assertion.statement.fact
        is_whole_way, is_lines = needs_whole_way(fact), isinstance(fact, SeparateFact)
        for case, request in product(one.cases, requests_of(fact)):
            before = questions.get((case, request), PutQuestion(case=case, request=request))
            more = {
                "is_whole_way": is_whole_way or before.is_whole_way,
                "is_lines": is_lines or before.is_lines,
            }
            questions[case, request] = before.model_copy(update=more)
    return questions


def _result(
    one: _AssertionCases, questions: _Asked, answered: Mapping[PutQuestion, Answer]
) -> Result:
    if one.problems:
        return Result(one.assertion, AssertionVerdict.ERROR, error="; ".join(one.problems))
    statement = one.assertion.statement
    demand = demand_of(statement)
    judged: list[tuple[bool, float, CaseResult]] = []
    for case in one.cases:
        words = case_words(case)
        answers = [_answer(questions[case, x], answered) for x in requests_of(statement.fact)]
        error = next((x.error for x in answers if x.error), "")
        if error:
            return Result(one.assertion, AssertionVerdict.ERROR, error=f"{error} (when {words})")
        figure = figure_of(statement.fact, *answers)
        holds = is_met(figure, demand)
        judged.append((holds, excess(figure, demand), CaseResult(words, figure.said)))
    judged.sort(key=lambda x: (x[0], -x[1]))
    failing = tuple(x for holds, _, x in judged if not holds)
    verdict = AssertionVerdict.FAILED if failing else AssertionVerdict.PASSED
    return Result(one.assertion, verdict, len(judged), judged[0][2], failing)


def _answer(question: PutQuestion, answered: Mapping[PutQuestion, Answer]) -> Answer:
    if question not in answered:
        raise UnansweredError(f"{question.request} when {case_words(question.case)}")
    return answered[question]
