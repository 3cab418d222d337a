//! [`Module`]: how methods are registered, each with what a call of it costs.
use super::chain::{Api, Json};
use crate::{RpcError, block_id::BlockId, clients::Caller, params::Arguments};
use jsonrpsee::{
    Extensions, PendingSubscriptionSink, RpcModule,
    server::{IntoSubscriptionCloseResponse, RegisterMethodError},
    types::Params,
};
use std::sync::Arc;

/// A method: reads its arguments, answers.
pub(crate) type Handler = fn(&Api, &Arguments<'_>) -> Result<Json, RpcError>;

/// What a call takes of what its client shares with others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cost {
    /// Reads the head, memory or single records, and needs no turn.
    Light,
    /// As light at the head, as heavy at an older block.
    Past,
    /// Waits for its client's turn, then computes on a thread of its own, within limits of time and gas.
    Heavy,
    /// Waits for a block, and is one of the calls that do.
    Waits,
    /// Sends messages until it is ended, and is one of the client's subscriptions.
    Subscription,
}

/// A method as it is registered.
pub(crate) struct Method {
    /// What clients call it.
    pub(crate) name: &'static str,
    /// It takes at most so many.
    pub(crate) arguments_max: usize,
    /// See [`Cost`].
    pub(crate) cost: Cost,
    install: Install,
}

type Install = Box<dyn FnOnce(&mut RpcModule<Api>) -> Result<(), RegisterMethodError> + Send>;

/// Where methods are collected, before there is a chain that they answer for.
#[derive(Default)]
pub(crate) struct Module {
    methods: Vec<Method>,
}

impl Module {
    /// All methods, in the order in which they were registered.
    pub(crate) fn methods(&self) -> &[Method] {
        &self.methods
    }

    /// The methods of a chain.
    pub(crate) fn serve(self, api: Arc<Api>) -> Result<RpcModule<Api>, RegisterMethodError> {
        let mut served = RpcModule::from_arc(api);
        self.methods.into_iter().try_for_each(|method| (method.install)(&mut served))?;
        Ok(served)
    }

    fn add(
        &mut self,
        name: &'static str,
        arguments_max: usize,
        cost: Cost,
        install: impl FnOnce(&mut RpcModule<Api>) -> Result<(), RegisterMethodError> + Send + 'static,
    ) -> Result<(), RegisterMethodError> {
        if self.methods.iter().any(|method| method.name == name) {
            return Err(RegisterMethodError::AlreadyRegistered(name.to_owned()));
        }
        self.methods.push(Method { name, arguments_max, cost, install: Box::new(install) });
        Ok(())
    }
}

/// A method that answers at once: reads of the head, of memory, of single records.
pub(crate) fn light(
    module: &mut Module,
    name: &'static str,
    arguments_max: usize,
    handler: Handler,
) -> Result<(), RegisterMethodError> {
    module.add(name, arguments_max, Cost::Light, move |served| {
        let method = served.register_method(name, move |params, api, extensions| {
            handler(api, &Arguments::new(&params, arguments_max)?.by(Caller::of(extensions)))
        });
        method.map(|_| ())
    })
}

/// A method that runs on the bounded blocking threads.
pub(crate) fn heavy(
    module: &mut Module,
    name: &'static str,
    arguments_max: usize,
    handler: Handler,
) -> Result<(), RegisterMethodError> {
    asynchronous(module, name, arguments_max, Cost::Heavy, move |params, api, extensions| async move {
        let (pool, caller) = (api.heavy.clone(), Caller::of(&extensions));
        pool.run(caller.as_ref(), move || handler(&api, &Arguments::new(&params, arguments_max)?)).await
    })
}

/// A method that reads the state of the block named by argument `block_index`: the head's at once, an older one's on
/// the bounded blocking threads.
pub(crate) fn state(
    module: &mut Module,
    name: &'static str,
    arguments_max: usize,
    block_index: usize,
    handler: Handler,
) -> Result<(), RegisterMethodError> {
    asynchronous(module, name, arguments_max, Cost::Past, move |params, api, extensions| async move {
        {
            let arguments = Arguments::new(&params, arguments_max)?;
            if arguments.optional::<BlockId>(block_index)?.is_none_or(|id| id.is_head()) {
                return handler(&api, &arguments);
            }
        }
        let (pool, caller) = (api.heavy.clone(), Caller::of(&extensions));
        pool.run(caller.as_ref(), move || handler(&api, &Arguments::new(&params, arguments_max)?)).await
    })
}

/// A method whose handler is a future: it waits for a thread, a disk, a block, or the network.
pub(crate) fn asynchronous<F, A>(
    module: &mut Module,
    name: &'static str,
    arguments_max: usize,
    cost: Cost,
    handler: F,
) -> Result<(), RegisterMethodError>
where
    F: Fn(Params<'static>, Arc<Api>, Extensions) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = Result<Json, RpcError>> + Send + 'static,
{
    module.add(name, arguments_max, cost, move |served| served.register_async_method(name, handler).map(|_| ()))
}

/// A subscription by its names: of the method that begins it, of its messages, of the method that ends it.
pub(crate) fn subscription<F, A, R>(
    module: &mut Module,
    [begin, message, end]: [&'static str; 3],
    handler: F,
) -> Result<(), RegisterMethodError>
where
    F: Fn(Params<'static>, PendingSubscriptionSink, Arc<Api>, Extensions) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = R> + Send + 'static,
    R: IntoSubscriptionCloseResponse + Send,
{
    module.add(begin, 2, Cost::Subscription, move |served| {
        served.register_subscription(begin, message, end, handler).map(|_| ())
    })?;
    // It was registered with the one that begins.
    module.add(end, 1, Cost::Subscription, |_| Ok(()))
}
