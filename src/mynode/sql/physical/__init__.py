"""The physical plan: the operators that a statement runs, and the step that chooses them.

The search (`mynode.sql.optimizer`) has chosen paths, orders and joins. *Lowering* its result decides everything else:
rows or vectors, the columns that are decoded, the sizes of first batches, and which operators are fused. The builder
(`mynode.sql.execution`) makes one operator for each node, and EXPLAIN prints the same nodes.

| module | job |
|---|---|
| `nodes`, `statements` | the node types |
| `lower_statements` | how a statement reads its input and writes its rows |
| `lower`, `demands` | the operators on rows; what each node asks of its inputs |
| `scans`, `lookups` | the scans; the faster forms of a nested loop |
| `vector_forms`, `kinds`, `sizes` | which parts of a plan run on vectors |
| `lower_vectors` | the operators for these parts |
| `explain`, `explain_scans`, `explain_schema`, `shown`, `explain_formats` | EXPLAIN |

A new operator needs a type in `nodes`, and a case each in `lower`, `explain` and `execution.build_queries`.
"""
