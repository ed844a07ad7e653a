"""Read the documents that a report's file has saved."""

import json
import re


def saved_documents(file):
    return json.loads(re.search(r'id="saved">(.*?)</script>', file.read_text("utf-8"))[1])
