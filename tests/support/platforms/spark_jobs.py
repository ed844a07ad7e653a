"""Observe the jobs of a session of Apache Spark."""

from collections import Counter
from contextlib import contextmanager


@contextmanager
def counting_jobs(spark):
    """Yield a counter that gets the block's jobs by their name in Spark's UI, when it ends."""
    context = spark.sparkContext._jsc.sc()
    first = context.dagScheduler().numTotalJobs()
    names = Counter()
    yield names
    context.listenerBus().waitUntilEmpty()
    for number in range(first, context.dagScheduler().numTotalJobs()):
        description = context.statusStore().job(number).description()
        names[description.get() if description.isDefined() else ""] += 1


@contextmanager
def temporary_schema(spark, name, folder):
    """Yield the full name of a new schema, whose tables are in a folder."""
    spark.sql(f"CREATE SCHEMA {name} LOCATION '{folder}'")
    try:
        yield f"spark_catalog.{name}"
    finally:
        spark.sql(f"DROP SCHEMA {name} CASCADE")


@contextmanager
def audited(spark):
    """Give a session a query listener, as an auditing plug-in does. This one does nothing."""
    jvm = spark._jvm
    invoke = jvm.java.lang.invoke
    signature = invoke.MethodType.fromMethodDescriptorString(
        "(Ljava/lang/Object;Ljava/lang/Object;Ljava/lang/Object;)Ljava/lang/Object;", None
    )
    handler = invoke.MethodHandleProxies.asInterfaceInstance(
        jvm.java.lang.Class.forName("java.lang.reflect.InvocationHandler"),
        invoke.MethodHandles.empty(signature),
    )
    interface = jvm.java.lang.Class.forName("org.apache.spark.sql.util.QueryExecutionListener")
    interfaces = spark.sparkContext._gateway.new_array(jvm.java.lang.Class, 1)
    interfaces[0] = interface
    proxy = jvm.java.lang.reflect.Proxy
    listener = proxy.newProxyInstance(interface.getClassLoader(), interfaces, handler)
    manager = spark._jsparkSession.listenerManager()
    manager.register(listener)
    try:
        yield
    finally:
        manager.unregister(listener)
